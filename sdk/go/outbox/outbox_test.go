package outbox_test

import (
	"database/sql"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/outbox"
)

// The tests in sdk/relay use this package with PostgreSQL, through database/sql and pgx.

func TestInvalidInputLeavesTransactionUntouched(t *testing.T) {
	var tx *sql.Tx // panics if it is used
	for _, table := range []string{"", "a.b.c", `a"; DROP TABLE b`, "Outbox", "a\n"} {
		if outbox.EnqueueTo(t.Context(), tx.ExecContext, table, api.Submission{Type: "echo"}) == nil {
			t.Errorf("the table name %q was accepted", table)
		}
	}
	for _, s := range []api.Submission{{}, {Type: "echo", Payload: make(chan int)}} {
		if outbox.Enqueue(t.Context(), tx.ExecContext, s) == nil {
			t.Errorf("%+v was accepted", s)
		}
	}
}
