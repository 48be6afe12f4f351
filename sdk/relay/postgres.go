package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/orrery-io/orrery/sdk/go/outbox"
)

const (
	pollInterval       = 100 * time.Millisecond
	maxIdentifierBytes = 63
	undefinedTable     = "42P01" // an SQLSTATE code
)

//go:embed schema.sql
var schemaSQL string

// outboxSchema returns the SQL that creates an outbox table with the given name.
func outboxSchema(table string) (string, error) {
	quoted, err := outbox.QuoteTable(table)
	if err != nil {
		return "", err
	}
	index := table[strings.Index(table, ".")+1:] + "_ready"
	if len(index) > maxIdentifierBytes {
		index = fmt.Sprintf("orrery_outbox_%x", crc32.ChecksumIEEE([]byte(index)))
	}
	return strings.NewReplacer("orrery_outbox_ready", index, "orrery_outbox", quoted).Replace(schemaSQL), nil
}

// postgresSource reads an outbox table. It keeps no cursor, so transactions may commit in any
// order. It claims rows with a lease, so no transaction stays open while the cluster is down.
type postgresSource struct {
	cfg   *config
	conn  *pgx.Conn
	table string // quoted
}

func postgresConnector(cfg *config) (connector, error) {
	table, err := outbox.QuoteTable(cfg.name)
	if err != nil {
		return nil, err
	}
	options, err := pgx.ParseConfig(cfg.endpoint.url)
	if unreadable, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, unreadable
	}
	if err != nil || cfg.endpoint.hasStrayAt() {
		return nil, errInvalidURL
	}
	// Avoid prepared statements. Some connection poolers do not support them, and a plan that was
	// cached for an empty table is slow for a backlog.
	options.DefaultQueryExecMode = pgx.QueryExecModeExec
	options.RuntimeParams["client_encoding"] = "UTF8"
	return func(ctx context.Context) (source, error) {
		conn, err := pgx.ConnectConfig(ctx, options)
		return &postgresSource{cfg: cfg, conn: conn, table: table}, err
	}, nil
}

const claimRows = `
WITH claimed AS (
	UPDATE %[1]s SET next_try = now() + make_interval(secs => $1)
	WHERE id = ANY (ARRAY(
		SELECT id FROM %[1]s WHERE error IS NULL AND next_try <= now()
		ORDER BY next_try, id LIMIT $2 FOR UPDATE SKIP LOCKED))
	RETURNING id, message_id, job)
SELECT id, message_id::text, left(job::text, $3) FROM claimed ORDER BY id`

func (s *postgresSource) Fetch(ctx context.Context) ([]*message, error) {
	// CollectRows returns the query's error.
	rows, _ := s.conn.Query(ctx, fmt.Sprintf(claimRows, s.table), s.cfg.claimTimeout.Seconds(), s.cfg.batchSize, maxMessageBytes+1)
	batch, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*message, error) {
		var id int64
		m := &message{origin: "postgres"}
		err := row.Scan(&id, &m.id, &m.body)
		m.receipt = id
		return m, err
	})
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == undefinedTable {
		return nil, fmt.Errorf("%w; create the table with: orrery-relay schema --table %s | psql", err, s.cfg.name)
	}
	if len(batch) == 0 {
		sleep(ctx, pollInterval)
	}
	return batch, err
}

// Settle leaves pending rows claimed until their lease expires. It compares message_id as well as
// id, because a new row can have the same id after the table is truncated.
func (s *postgresSource) Settle(ctx context.Context, batch []*message) error {
	var statements pgx.Batch
	for _, m := range withOutcome(batch, rejected) {
		statements.Queue("UPDATE "+s.table+" SET error = $3, next_try = now() WHERE id = $1 AND message_id = $2", m.receipt, m.id, m.reason)
	}
	var ids []int64
	var messageIDs []string
	for _, m := range withOutcome(batch, accepted) {
		ids, messageIDs = append(ids, m.receipt.(int64)), append(messageIDs, m.id)
	}
	statements.Queue("DELETE FROM "+s.table+" WHERE id = ANY ($1) AND message_id = ANY ($2)", ids, messageIDs)
	return s.conn.SendBatch(ctx, &statements).Close()
}

func (s *postgresSource) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.conn.Close(ctx)
}
