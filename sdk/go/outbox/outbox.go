package outbox

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// DefaultTable is the table that [Enqueue] writes to.
const DefaultTable = "orrery_outbox"

// Exec executes an SQL statement in a transaction. Pass tx.ExecContext for database/sql, or tx.Exec
// for pgx.
type Exec[Result any] = func(ctx context.Context, query string, args ...any) (Result, error)

// Enqueue writes a job to [DefaultTable]. It never commits or rolls back.
//
//	err := outbox.Enqueue(ctx, tx.ExecContext, SendEmail.Submission(email))
//
// It returns an error if the job has no type or cannot be encoded, and wraps the driver's errors.
// The cluster validates the other fields later, when the relay submits the job. Unique, Debounce
// and Collect require the relay's --allow-merging flag.
func Enqueue[Result any](ctx context.Context, exec Exec[Result], s api.Submission) error {
	return EnqueueTo(ctx, exec, DefaultTable, s)
}

// EnqueueTo is like [Enqueue] but writes to the given table. See [QuoteTable] for valid names.
func EnqueueTo[Result any](ctx context.Context, exec Exec[Result], table string, s api.Submission) error {
	unused.CheckRetry(s.Retry)
	quoted, err := QuoteTable(table)
	if err != nil {
		return err
	}
	if s.Type == "" {
		return fmt.Errorf("the job has no type; set Submission.Type")
	}

	body, err := jsonvalue.EncodeSubmission(&s)
	if err != nil {
		return fmt.Errorf("encode the %s job: %w", s.Type, err)
	}

	// Pass a string, because some drivers would send []byte as bytea.
	if _, err := exec(ctx, "INSERT INTO "+quoted+" (job) VALUES ($1)", string(body)); err != nil {
		return fmt.Errorf("insert the %s job into %s: %w", s.Type, table, err)
	}
	return nil
}

var tablePattern = regexp.MustCompile(`^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$`)

// QuoteTable quotes the name of an outbox table for use in SQL. The name must be a lowercase
// identifier of up to 63 characters, optionally preceded by a schema and a dot.
func QuoteTable(table string) (string, error) {
	if !tablePattern.MatchString(table) {
		return "", fmt.Errorf("invalid table name %q; use a lowercase name such as orrery_outbox or app.outbox", table)
	}
	return `"` + strings.Replace(table, ".", `"."`, 1) + `"`, nil
}
