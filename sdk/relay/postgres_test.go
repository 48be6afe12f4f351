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

func TestOutboxStoresAReasonThatTheDatabaseEncodingCannotRepresent(t *testing.T) {
	ctx, server, database := context.Background(), requireEnv(t, "ORRERY_TEST_POSTGRES"), uniqueName()
	conn, err := pgx.Connect(ctx, server)
	check(t, err)
	_, err = conn.Exec(ctx, "CREATE DATABASE "+database+" ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
	check(t, err)
	t.Cleanup(func() {
		_, err := conn.Exec(ctx, "DROP DATABASE "+database+" WITH (FORCE)")
		conn.Close(ctx)
		check(t, err)
	})
	address, err := url.Parse(server)
	check(t, err)
	address.Path = "/" + database
	b, c := newPostgresAt(t, address.String()), startCluster(t, 1)
	invalid := `{"type":"a","\u4e2d":1}`
	b.publish(true, invalid, jobMessage("a"))
	startRelay(t, os.Args[0], b, c.Addrs()[0])

	waitFor(t, "an empty outbox", b.drained)
	if reason := b.rejected()[invalid]; !strings.Contains(reason, `\u4e2d`) {
		t.Errorf("the reason is %q, want it to contain the escaped field name", reason)
	}
}
