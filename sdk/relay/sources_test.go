package main

import (
	"database/sql"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/outbox"
	amqp "github.com/rabbitmq/amqp091-go"
)

func TestOutboxTransactionsCommitOutOfOrder(t *testing.T) {
	ctx, b, c := t.Context(), newPostgres(t), startCluster(t, 1)
	startRelay(t, os.Args[0], b, c.Addrs()[0])
	db, err := sql.Open("pgx", b.url)
	check(t, err)
	defer db.Close()
	begin := func(id string) *sql.Tx {
		tx, err := db.BeginTx(ctx, nil)
		check(t, err)
		check(t, outbox.EnqueueTo(ctx, tx.ExecContext, b.name, api.Submission{Type: "echo", CorrelationID: id, Payload: "é\x00\\"}))
		return tx
	}
	first := begin("first")
	check(t, begin("rolled back").Rollback())

	conn, err := pgx.Connect(ctx, b.url)
	check(t, err)
	defer conn.Close(ctx)
	check(t, pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		return outbox.EnqueueTo(ctx, tx.Exec, b.name, api.Submission{Type: "echo", CorrelationID: "second"})
	}))
	c.waitForJobs(t, map[string]int{"second": 1})
	check(t, first.Commit())
	c.waitForJobs(t, map[string]int{"first": 1, "second": 1})
}

func TestRedisReportsTrimmedEntry(t *testing.T) {
	b, c, server := newRedis(t), startCluster(t, 1), redisClient(t)
	b.publish(true, jobMessage("trimmed"), jobMessage("kept"))
	check(t, server.XGroupCreate(t.Context(), b.name, "orrery-relay", "0").Err())
	check(t, server.Do(t.Context(), "XREADGROUP", "GROUP", "orrery-relay", "crashed", "STREAMS", b.name, ">").Err())
	check(t, server.XTrimMaxLen(t.Context(), b.name, 1).Err())
	startRelay(t, os.Args[0], b, c.Addrs()[0])
	c.waitForJobs(t, map[string]int{"kept": 1})
	waitFor(t, "the report", func() bool { return strings.Contains(b.rejected()[""], "trimmed") })
}

func TestRabbitMessageIDs(t *testing.T) {
	b, c, ch := newRabbit(t), startCluster(t, 1), rabbitChannel(t)
	startRelay(t, os.Args[0], b, c.Addrs()[0]).waitForLog(t, "connected")
	// The relay must notice that the rejected message's copy is unroutable.
	_, err := ch.QueueDelete(b.name+".rejected", false, false, false)
	check(t, err)
	for _, m := range [][2]string{{"", "no ID"}, {"1", "a"}, {"1", "a"}, {"1", "b"}, {strings.Repeat("x", 255), "long"}} {
		check(t, ch.Publish("", b.name, false, false, amqp.Publishing{MessageId: m[0], Body: []byte(jobMessage(m[1]))}))
	}
	c.waitForJobs(t, map[string]int{"a": 1, "b": 1, "long": 1})
	waitFor(t, "the rejection", func() bool { return strings.Contains(b.rejected()[jobMessage("no ID")], "message_id") })
}
