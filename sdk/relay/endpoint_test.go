package main

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/twmb/franz-go/pkg/kfake"
)

func TestInvalidURLIsNotQuoted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, command := range []string{"postgres --url=postgres", "redis --stream=s --url=redis", "rabbitmq --queue=q --url=amqp", "kafka --topic=t --url=kafka", "redis redis", "redis"} {
		for _, rest := range []string{"://u:hunter2@host:port", "://u:1/hunter2@host", "://u:1?hunter2@host", "://u:hunter2%zz@host"} {
			if err := run(ctx, strings.Fields(command+rest)); err == nil || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s%s: %v", command, rest, err)
			}
		}
	}
}

func TestMalformedConnectionStringIsRejected(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, args := range [][]string{
		{"--url", "postgresql+psycopg://u:hunter2@host/db?sslmode=require"},
		{"--url", "jdbc:postgresql://u:hunter2@host/db?sslmode=require"},
		{"--url", `"postgres://u:hunter2@host/db?sslmode=require"`},
		{"--url", " postgres://u:hunter2@host/db?sslmode=require"},
		{"--url", "postgres://host/db&password=hunter2"},
		{"--url", "host=host;password=hunter2"},
		{"--url", "host=host,password=hunter2"},
		{"--url", "user=u;Password=hunter2"},
		{"--url", "password=my hunter2 host=host"},
		{"-url=postgres://u:hunter2@host"},
		{"--url", "postgres://host", "--addr", "postgres://u:hunter2@host"},
		{"--url", "postgres://host", "--addr", "http://u:hunter2/x@host"},
	} {
		if err := run(ctx, append([]string{"postgres"}, args...)); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", args, err)
		}
	}
	for _, valid := range []string{
		"postgresql://u:p@a,b/db?application_name=a%20b&app.tenant=1",
		"host=/run/postgresql password='a b;password=c' options='-c search_path=app'",
	} {
		if _, err := postgresConnector(&config{name: "outbox", endpoint: endpoint{url: valid}}); err != nil {
			t.Errorf("%s: %v", valid, err)
		}
	}
}

func testCertificate(t *testing.T) (_ *tls.Config, caFile string) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	caFile = filepath.Join(t.TempDir(), "ca.pem")
	check(t, os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	return &tls.Config{Certificates: server.TLS.Certificates}, caFile
}

// startTLSProxy forwards connections to target. Stopping the proxy also closes them.
func startTLSProxy(t *testing.T, addr, target string, secure *tls.Config) (stop func()) {
	listener, err := tls.Listen("tcp", addr, secure)
	check(t, err)
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			defer in.Close()
			if out, err := net.Dial("tcp", target); err == nil {
				go func() { _, _ = io.Copy(out, in); out.Close() }()
				go func() { _, _ = io.Copy(in, out); in.Close() }()
			}
		}
	}()
	return func() { listener.Close() }
}

func TestReconnectsOverTLS(t *testing.T) {
	secure, caFile := testCertificate(t)
	forEachBroker(t, func(t *testing.T, b *broker) {
		u, err := url.Parse(b.url)
		check(t, err)
		target := u.Host
		u.Host = processtest.FreeAddr(t)
		switch b.args[0] {
		case "kafka":
			t.Skip("clients connect to the brokers' advertised addresses, bypassing the proxy")
		case "postgres":
			u.RawQuery = "sslmode=verify-full&sslnegotiation=direct&sslrootcert=" + caFile
		default:
			u.Scheme, b.args = u.Scheme+"s", append(b.args, "--source-ca-file", caFile)
		}
		c := startCluster(t, 1)
		r := startRelay(t, os.Args[0], b, c.Addrs()[0], "--url", u.String())
		r.waitForLog(t, "source failed")
		for round := range 2 {
			b.publish(true, jobMessage("a"))
			stop := startTLSProxy(t, u.Host, target, secure)
			c.waitForJobs(t, map[string]int{"a": round + 1})
			stop()
		}
	})
}

func TestRealKafkaAuthenticatesOverTLS(t *testing.T) {
	addr := requireEnv(t, "ORRERY_TEST_KAFKA_TLS")
	trust := "--source-ca-file=" + filepath.Join(requireEnv(t, "ORRERY_TEST_KAFKA_DIR"), "ca.pem")
	for _, mechanism := range []string{"scram-sha-256", "scram-sha-512"} {
		t.Run(mechanism, func(t *testing.T) {
			b, c := newKafka(t), startCluster(t, 1)
			b.publish(true, jobMessage("valid"), "invalid")
			start := func(password string, flags ...string) process {
				b.url = "kafkas://relay:" + url.QueryEscape(password) + "@" + addr + "?sasl=" + mechanism
				return startRelay(t, os.Args[0], b, c.Addrs()[0], flags...)
			}

			untrusting := start("p/w")
			untrusting.waitForLog(t, "certificate")
			interrupt(t, untrusting)

			denied := start("hunter2", trust)
			denied.waitForLog(t, "SASL_AUTHENTICATION_FAILED")
			interrupt(t, denied)
			if strings.Contains(denied.output(), "hunter2") {
				t.Error("the log contains the password")
			}

			start("p/w", trust)
			waitFor(t, "the acknowledgments", b.drained)
			c.waitForJobs(t, map[string]int{"valid": 1})
			if b.rejected()["invalid"] == "" {
				t.Error("the invalid record was not set aside")
			}
		})
	}
}

func TestKafkaAuthenticatesOverTLS(t *testing.T) {
	secure, caFile := testCertificate(t)
	fake, err := kfake.NewCluster(kfake.TLS(secure), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "u", "p/w"), kfake.SeedTopics(1, "jobs"))
	check(t, err)
	defer fake.Close()
	b := &broker{url: "kafkas://u:p%2Fw@" + fake.ListenAddrs()[0] + "?sasl=scram-sha-512", args: []string{"kafka", "--topic=jobs"}}
	startRelay(t, os.Args[0], b, "", "--source-ca-file", caFile).waitForLog(t, "connected")
}
