package client_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const clusterInfoJSON = `{"cluster_id":"c1","version":"v1","node":"n2","leader":"n1","term":3,"servers":[{"id":"n1","voter":true}],` +
	`"members":[{"id":"n1","address":"10.0.0.1:7701","voter":true,"leader":true,"http":"http://10.0.0.1:7700","version":"v1","alive":true,"applied":9,"lag":0},` +
	`{"id":"n2","alive":true,"lag":4,"last_contact":"2027-01-31T08:00:00Z","installing":{"bytes":1,"size":4},"draining":true}]}`

func TestCluster(t *testing.T) {
	s := newFakeServer(t, respondWith(200, clusterInfoJSON))
	cl, err := s.client.Cluster.Get(t.Context())
	if err != nil || cl.Leader != "n1" || cl.Term != 3 || !cl.Servers[0].Voter || len(cl.Members) != 2 {
		t.Fatalf("Cluster() = %+v, %v; want leader n1, term 3 and 2 members", cl, err)
	}
	if m := cl.Members[1]; m.Lag != 4 || m.Installing.Size != 4 || !m.Draining || m.LastContact.IsZero() || m.Voter {
		t.Errorf("member %+v", m)
	}
	members, err := s.client.Cluster.Members(t.Context())
	if err != nil || len(members) != 2 || !members[0].Leader || members[0].ID != "n1" {
		t.Errorf("Members() = %+v, %v; want 2 members with leader n1 first", members, err)
	}
	s = newFakeServer(t, respondWith(200, `{"node":"n2","servers":[],"members_error":"the cluster has no leader at the moment"}`))
	if _, err := s.client.Cluster.Members(t.Context()); !errors.Is(err, job.ErrNotLeader) || !strings.Contains(err.Error(), "no leader at the moment") {
		t.Errorf("got error %v, want ErrNotLeader with the node's message", err)
	}
}

func TestMembershipChanges(t *testing.T) {
	s := newFakeServer(t,
		respondWith(200, clusterInfoJSON), respondWith(200, clusterInfoJSON), respondWith(200, clusterInfoJSON), respondWith(200, clusterInfoJSON),
		respondWith(200, `{"leader":"n2"}`), respondWith(200, `{"leader":"n3"}`),
		respondWith(200, `{"index":7,"equal":false,"hashes":{"n1":"a","n2":"b"},"missing":["n3"]}`), respondWith(200, `{"index":8}`),
	)
	c, ctx := s.client, t.Context()
	if cl, err := c.Cluster.Join(ctx, "10.0.0.3:7701"); err != nil || len(cl.Members) != 2 {
		t.Errorf("Join() = %+v, %v; want 2 members", cl, err)
	}
	for _, force := range []bool{false, true} {
		if _, err := c.Cluster.RemoveMember(ctx, "n3", force); err != nil {
			t.Error(err)
		}
	}
	if _, err := c.Cluster.DrainNode(ctx, "n2", false); err != nil {
		t.Error(err)
	}
	for _, to := range []string{"", "n3"} {
		if leader, err := c.Cluster.TransferLeadership(ctx, to); err != nil || leader == "" {
			t.Error(leader, err)
		}
	}
	if v, err := c.Cluster.Verify(ctx); err != nil || v.Equal || v.Index != 7 || v.Hashes["n2"] != "b" || v.Missing[0] != "n3" {
		t.Errorf("Verify() = %+v, %v; want a mismatch at index 7 with n3 missing", v, err)
	}
	if index, err := c.Cluster.Snapshot(ctx); err != nil || index != 8 {
		t.Error(index, err)
	}
	want := []string{
		`join {"address":"10.0.0.3:7701"}`, `remove {"id":"n3"}`, `remove {"id":"n3","force":true}`, `drain {"id":"n2","enabled":false}`,
		`transfer `, `transfer {"to":"n3"}`, `verify `, `snapshot `,
	}
	for i, got := range s.requests() {
		if text := got.method + " " + got.path + " " + got.body; text != "POST /v1/cluster/"+want[i] {
			t.Errorf("request %d is %s, want %s", i, text, want[i])
		}
	}
}

func reprDigestHeader(b []byte) string {
	sum := sha256.Sum256(b)
	return "sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
}

// respondWithBackup returns a handler that sends content with the given Repr-Digest header.
func respondWithBackup(content []byte, digest string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Repr-Digest", digest)
		w.Header().Set("Content-Length", fmt.Sprint(len(content)))
		_, _ = w.Write(content)
	}
}

func fileNames(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

func TestBackup(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789"), 100_000)
	dir := t.TempDir()
	path := filepath.Join(dir, "b.db")
	if err := os.WriteFile(path, []byte("previous backup"), 0o600); err != nil {
		t.Fatal(err)
	}
	breaks := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "1000000")
		_, _ = w.Write(content[:1000])
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	for _, tt := range []struct {
		name   string
		answer http.HandlerFunc
		want   string
	}{
		{"interrupted download", breaks, "interrupted after 1000 of 1000000 bytes from http://"},
		{"corrupted download", respondWithBackup(content, reprDigestHeader([]byte("x"))), "checksum does not match"},
		{"rejected request", respondWith(409, `{"code":"c","detail":"not now"}`), "not now"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := newFakeServer(t, tt.answer).client.Cluster.Backup(t.Context(), path, nil)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got error %v, want an error containing %q", err, tt.want)
			}
			old, _ := os.ReadFile(path)
			if got := fileNames(t, dir); len(got) != 1 || string(old) != "previous backup" {
				t.Errorf("got files %v and content %.20q, want only the unchanged previous backup", got, old)
			}
		})
	}

	s := newFakeServer(t, respondWithBackup(content, reprDigestHeader(content)))
	last, total := int64(0), int64(0)
	got, err := s.client.Cluster.Backup(t.Context(), path, func(done, all int64) { last, total = done, all })
	size := got.Size
	if err != nil || size != int64(len(content)) || last != size || total != size {
		t.Errorf("got size %d, progress %d of %d and error %v; want a complete download", size, last, total, err)
	}
	if got, _ := os.ReadFile(path); !bytes.Equal(got, content) || len(fileNames(t, dir)) != 1 {
		t.Errorf("got %d bytes and files %v, want only the complete backup", len(got), fileNames(t, dir))
	}
	if got := s.requests()[0].header.Get("Accept"); got != "application/octet-stream" {
		t.Errorf("got Accept %q, want application/octet-stream", got)
	}
	if _, err := s.client.Cluster.Backup(t.Context(), filepath.Join(dir, "no", "b.db"), nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got error %v, want os.ErrNotExist", err)
	}

	full := errors.New("the disk is full")
	if _, err := s.client.Cluster.BackupTo(t.Context(), writerFunc(func([]byte) (int, error) { return 0, full }), nil); !errors.Is(err, full) {
		t.Errorf("got error %v, want the writer's error", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	_, err = s.client.Cluster.BackupTo(ctx, writerFunc(func(p []byte) (int, error) { cancel(); return len(p), nil }), nil)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v, want context.Canceled", err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestRestore(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789"), 50_000)
	path := filepath.Join(t.TempDir(), "b.db")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	s := newFakeServer(t, respondWith(200, clusterInfoJSON))
	last := int64(0)
	cl, err := s.client.Cluster.Restore(t.Context(), path, client.RestoreOptions{Progress: func(done, _ int64) { last = done }})
	if err != nil || cl.ClusterID != "c1" || last != int64(len(content)) {
		t.Fatalf("Restore() = %+v, %v after %d bytes; want cluster c1 after a complete upload", cl, err, last)
	}
	got := s.requests()[0]
	if got.path != "/v1/cluster/restore" || got.query.Get("confirm") != "true" || got.body != string(content) ||
		got.header.Get("Repr-Digest") != reprDigestHeader(content) || got.header.Get("Content-Type") != "application/octet-stream" ||
		got.header.Get("Content-Length") != "500000" {
		t.Errorf("unexpected restore request: path %s, query %v, header %v, body of %d bytes", got.path, got.query, got.header, len(got.body))
	}

	// A restore is not retried when its outcome is unknown.
	s = newFakeServer(t, dropConnection)
	if _, err := s.client.Cluster.Restore(t.Context(), path, client.RestoreOptions{}); err == nil || len(s.requests()) != 1 {
		t.Errorf("got error %v after %d requests, want an error after 1 request", err, len(s.requests()))
	}
	if _, err := s.client.Cluster.Restore(t.Context(), path+"x", client.RestoreOptions{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got error %v, want os.ErrNotExist", err)
	}
}

// TestRestoreRejected checks that the file is not uploaded if the node rejects the request.
func TestRestoreRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "b.db")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // let the server close the connection
		host := nettest.New(1).Host("127.0.0.1")
		srv := host.StartServer(t, respondWith(409, `{"code":"no","detail":"not now"}`))
		c, err := client.New(client.Config{Addr: srv.URL, Dial: host.DialContext})
		if err != nil {
			t.Fatal(err)
		}
		sent := int64(0)
		_, err = c.Cluster.Restore(t.Context(), path, client.RestoreOptions{Progress: func(done, _ int64) { sent = done }})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != 409 || sent != 0 {
			t.Errorf("got error %v after sending %d bytes, want status 409 and no bytes sent", err, sent)
		}
	})
}
