package main

import (
	"context"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestOutboxSetupErrorsStateTheFix(t *testing.T) {
	ctx, b, c, role := context.Background(), newPostgres(t), startCluster(t, 1), uniqueName()
	conn, err := pgx.Connect(ctx, b.url)
	check(t, err)
	exec := func(sql string) {
		_, err := conn.Exec(ctx, strings.NewReplacer("$table", b.name, "$role", role).Replace(sql))
		check(t, err)
	}
	exec(`CREATE ROLE $role;
		ALTER TABLE $table RENAME error TO reason;
		ALTER TABLE $table ENABLE ROW LEVEL SECURITY;
		CREATE POLICY can_select ON $table FOR SELECT USING (true);
		CREATE POLICY can_update ON $table FOR UPDATE USING (true)`)
	t.Cleanup(func() { exec("DROP OWNED BY $role; DROP ROLE $role"); conn.Close(ctx) })
	b.publish(true, jobMessage("a"))
	address, err := url.Parse(b.url)
	check(t, err)
	query := address.Query()
	query.Set("role", role)
	address.RawQuery = query.Encode()
	b.url = address.String()
	relay := startRelay(t, os.Args[0], b, c.Addrs()[0])

	relay.waitForLog(t, "orrery-relay schema")
	exec("ALTER TABLE $table RENAME reason TO error")
	relay.waitForLog(t, "SELECT, UPDATE and DELETE")
	exec("GRANT SELECT, UPDATE, DELETE ON $table TO $role")
	relay.waitForLog(t, "row-level security")
	exec("CREATE POLICY can_delete ON $table FOR DELETE USING (true)")
	waitFor(t, "an empty outbox", b.drained)
	if n := c.jobCounts(t)["a"]; n != 1 {
		t.Errorf("the row created %d jobs, want 1", n)
	}
}
