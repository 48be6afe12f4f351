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

func TestRabbitKeepsMessagesThatCannotBeMoved(t *testing.T) {
	b, c, ch := newRabbit(t), startCluster(t, 1), rabbitChannel(t)
	for name, arguments := range map[string]amqp.Table{
		b.name:               {"x-queue-type": "quorum", "x-delivery-limit": 0},
		b.name + ".rejected": {"x-max-length": 1, "x-overflow": "reject-publish"},
	} {
		_, err := ch.QueueDelete(name, false, false, false)
		check(t, err)
		_, err = ch.QueueDeclare(name, true, false, false, false, arguments)
		check(t, err)
	}
	b.publish(true, "first", "second")
	startRelay(t, os.Args[0], b, c.Addrs()[0]).waitForLog(t, "did not store")
	b.publish(true, jobMessage("valid"))
	c.waitForJobs(t, map[string]int{"valid": 1})
	for _, want := range []string{"first", "second"} {
		waitFor(t, "the "+want+" rejection", func() bool {
			d, ok, err := ch.Get(b.name+".rejected", true)
			check(t, err)
			if ok && string(d.Body) != want {
				t.Fatalf("got %q, want %q", d.Body, want)
			}
			return ok
		})
	}
}

func TestRabbitSetsAsideMessageWhoseHeadersFillAFrame(t *testing.T) {
	b, c, ch := newRabbit(t), startCluster(t, 1), rabbitChannel(t)
	// These headers fit in the default frame size of 128 KiB, but not together with the reason.
	headers := amqp.Table{"trace": []any{amqp.Table{"stack": strings.Repeat("x", 128<<10-100)}}}
	check(t, ch.Publish("", b.name, false, false, amqp.Publishing{MessageId: "1", Headers: headers, Body: []byte("large")}))
	check(t, ch.Publish("", b.name, false, false, amqp.Publishing{MessageId: "2", Headers: amqp.Table{"trace": "short"}, Body: []byte("small")}))
	startRelay(t, os.Args[0], b, c.Addrs()[0]).waitForLog(t, "connected")
	for _, want := range []struct {
		body  string
		trace any
	}{{"large", nil}, {"small", "short"}} {
		waitFor(t, "the "+want.body+" rejection", func() bool {
			d, ok, err := ch.Get(b.name+".rejected", true)
			check(t, err)
			if ok && (string(d.Body) != want.body || d.Headers["trace"] != want.trace || d.Headers[reasonField] == nil) {
				t.Fatalf("got %q with headers %.100v, want %v and a reason", d.Body, d.Headers, want)
			}
			return ok
		})
	}
}

func TestRedisAcknowledgesJobsIfSettingAsideFails(t *testing.T) {
	b, c, server := newRedis(t), startCluster(t, 1), redisClient(t)
	check(t, server.Set(t.Context(), b.name+".rejected", "not a stream", 0).Err())
	b.publish(true, "invalid", jobMessage("valid"))
	startRelay(t, os.Args[0], b, c.Addrs()[0]).waitForLog(t, "WRONGTYPE")
	if got := server.XPending(t.Context(), b.name, "orrery-relay").Val().Count; got != 1 {
		t.Errorf("%d entries are unacknowledged, want 1", got)
	}
}
