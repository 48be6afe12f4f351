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

// createDatabase creates a temporary database with the given encoding and returns its URL.
func createDatabase(t *testing.T, encoding string) string {
	ctx, server, database := context.Background(), requireEnv(t, "ORRERY_TEST_POSTGRES"), uniqueName()
	conn, err := pgx.Connect(ctx, server)
	check(t, err)
	_, err = conn.Exec(ctx, "CREATE DATABASE "+database+" ENCODING '"+encoding+"' LOCALE 'C' TEMPLATE template0")
	check(t, err)
	t.Cleanup(func() {
		_, err := conn.Exec(ctx, "DROP DATABASE "+database+" WITH (FORCE)")
		conn.Close(ctx)
		check(t, err)
	})
	address, err := url.Parse(server)
	check(t, err)
	address.Path = "/" + database
	return address.String()
}

func TestOutboxSetsAsideARowThatCannotBeConvertedToUTF8(t *testing.T) {
	for _, encoding := range []string{"SQL_ASCII", "WIN1252"} {
		t.Run(encoding, func(t *testing.T) { testUnconvertibleRow(t, createDatabase(t, encoding)) })
	}
}

func testUnconvertibleRow(t *testing.T, address string) {
	ctx := context.Background()
	b, c := newPostgresAt(t, address), startCluster(t, 1)
	conn, err := pgx.Connect(ctx, address)
	check(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "INSERT INTO "+b.name+` (job) VALUES (('{"type":"a","payload":"' || chr(129) || '"}')::json)`)
	check(t, err)
	b.publish(true, jobMessage("a"))
	startRelay(t, os.Args[0], b, c.Addrs()[0])

	waitFor(t, "an empty outbox", b.drained)
	var reasons []string
	check(t, conn.QueryRow(ctx, "SELECT array_agg(error) FROM "+b.name).Scan(&reasons))
	if len(reasons) != 1 || !strings.Contains(reasons[0], "UTF-8") {
		t.Errorf("the reasons are %q, want one that mentions UTF-8", reasons)
	}
}

func TestOutboxStoresAReasonThatTheDatabaseEncodingCannotRepresent(t *testing.T) {
	b, c := newPostgresAt(t, createDatabase(t, "LATIN1")), startCluster(t, 1)
	invalid := `{"type":"a","\u4e2d":1}`
	b.publish(true, invalid, jobMessage("a"))
	startRelay(t, os.Args[0], b, c.Addrs()[0])

	waitFor(t, "an empty outbox", b.drained)
	if reason := b.rejected()[invalid]; !strings.Contains(reason, `\u4e2d`) {
		t.Errorf("the reason is %q, want it to contain the escaped field name", reason)
	}
}
