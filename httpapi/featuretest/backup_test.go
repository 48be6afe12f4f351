package featuretest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func sha256DigestHeaderValue(b []byte) string {
	sum := sha256.Sum256(b)
	return "sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
}

func TestBackup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		c.backupContent = bytes.Repeat([]byte("0123456789"), 300_000)
		r := a.post("/v1/cluster/backup", "").wantStatus(200)
		if !bytes.Equal(r.body, c.backupContent) {
			t.Errorf("the backup content differs: got %d bytes, want %d", len(r.body), len(c.backupContent))
		}
		h := r.header
		if h.Get("Content-Type") != rest.MediaBinary || h.Get("Orrery-Index") == "" || h.Get("Orrery-Anomalies") != "2" || h.Get("Content-Length") != strconv.Itoa(len(c.backupContent)) || h.Get("Repr-Digest") != sha256DigestHeaderValue(c.backupContent) ||
			!strings.HasPrefix(h.Get("Content-Disposition"), `attachment; filename="orrery-2`) {
			t.Errorf("%v", h)
		}
		a.post("/v1/cluster/backup", "", "Accept", "application/json").wantProblem(406, "not_acceptable")
		a.post("/v1/cluster/backup?x=1", "").wantProblem(400, "unknown_parameter")
		a.get("/v1/cluster/backup").wantProblem(405, "method_not_allowed")
	})
}

func TestBackupReportsDivergence(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, _ := newClusterTestAPI(t)
		for _, want := range []string{"", "true", ""} {
			a.cfg.Machine.SetDivergenceAlarm(want != "")
			if got := a.post("/v1/cluster/backup", "").wantStatus(200).header.Get("Orrery-Diverged"); got != want {
				t.Errorf("got Orrery-Diverged %q, want %q", got, want)
			}
		}
	})
}

// TestBackupRejectsConcurrentBackup checks that only one backup runs at a time, because each keeps
// a full copy of the database on disk until the client has read it.
func TestBackupRejectsConcurrentBackup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		file, err := os.Create(filepath.Join(t.TempDir(), "b"))
		if err != nil {
			t.Fatal(err)
		}
		c.backupFunc = func() (*os.File, error) {
			a.post("/v1/cluster/backup", "").wantProblem(409, "backup_in_progress")
			return file, nil
		}
		a.post("/v1/cluster/backup", "").wantStatus(200)
		c.backupFunc = nil
		a.post("/v1/cluster/backup", "").wantStatus(200)
	})
}

// notifyingRecorder calls afterWrite before each write returns to the handler.
type notifyingRecorder struct {
	*httptest.ResponseRecorder
	afterWrite func()
}

func (w notifyingRecorder) Write(p []byte) (int, error) {
	defer w.afterWrite()
	return w.ResponseRecorder.Write(p)
}

func TestBackupCanFollowAnotherImmediately(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		c.backupContent = []byte("content")
		w := notifyingRecorder{httptest.NewRecorder(), func() { a.post("/v1/cluster/backup", "").wantStatus(200) }}
		a.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/cluster/backup", http.NoBody))
		if got := w.Body.String(); got != "content" {
			t.Errorf("got the backup %q", got)
		}
	})
}

// TestBackupInterrupted checks that the client sees a truncated response if reading the backup
// fails partway through.
func TestBackupInterrupted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		path := filepath.Join(t.TempDir(), "b")
		c.backupFunc = func() (*os.File, error) {
			if err := os.WriteFile(path, make([]byte, 8<<20), 0o600); err != nil {
				return nil, err
			}
			return os.Open(path)
		}
		conn := a.dial()
		req, err := http.NewRequest("POST", "http://localhost/v1/cluster/backup", nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := req.Write(conn); err != nil {
			t.Fatal(err)
		}
		// Wait for the first bytes of the response, and then truncate the backup file. The file is much
		// larger than the socket buffers, so the server cannot have read all of it yet.
		chunk := make([]byte, 1000)
		if _, err := io.ReadFull(conn, chunk); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, 0); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(io.MultiReader(bytes.NewReader(chunk), conn)), req)
		if err != nil || resp.StatusCode != 200 || resp.ContentLength != 8<<20 {
			t.Fatalf("got %v, %v; want status 200 and the full Content-Length", resp, err)
		}
		defer resp.Body.Close()
		n, err := io.Copy(io.Discard, resp.Body)
		if !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, syscall.ECONNRESET) || n >= 8<<20 {
			t.Errorf("got %d bytes and error %v, want a truncated response", n, err)
		}
	})
}

func TestRestore(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		file := bytes.Repeat([]byte("abcdefghij"), 200_000)
		const target = "/v1/cluster/restore?confirm=true"
		post := func(target string, headers ...string) *testResponse {
			return a.post(target, string(file), append([]string{"Content-Type", rest.MediaBinary}, headers...)...)
		}
		if r := post(target).wantStatus(200); !bytes.Contains(r.body, []byte(`"anomalies":3`)) {
			t.Errorf("no anomalies in %s", r.body)
		}
		if !bytes.Equal(c.restoredContent, file) || filepath.Dir(c.restorePath) != a.cfg.TempDir {
			t.Errorf("got %d bytes in %s, want the uploaded file in the temporary directory", len(c.restoredContent), c.restorePath)
		}
		checkDirEmpty(t, a.cfg.TempDir)
		post(target, "Repr-Digest", sha256DigestHeaderValue(file)).wantStatus(200)
		post(target, "Repr-Digest", "sha-512=:AA==:, "+sha256DigestHeaderValue(file)).wantStatus(200)
		a.post(target, string(file), "Content-Type", "").wantStatus(200) // no content type, as with curl -T
		c.callLog = nil

		if post(target).wantStatus(200); !c.restoreOptions.Paused {
			t.Error("the cluster is not paused by default")
		}
		if c.restoreOptions.AllowDiverged {
			t.Error("a diverged backup is allowed by default")
		}
		if c.restoreOptions.AllowIDReuse {
			t.Error("ID reuse is allowed by default")
		}
		if post(target + "&allow_id_reuse=true").wantStatus(200); !c.restoreOptions.AllowIDReuse {
			t.Error("allow_id_reuse was ignored")
		}
		if post(target + "&allow_diverged=true").wantStatus(200); !c.restoreOptions.AllowDiverged {
			t.Error("allow_diverged was ignored")
		}
		if post(target + "&paused=false").wantStatus(200); c.restoreOptions.Paused {
			t.Error("paused=false was ignored")
		}
		c.callLog = nil

		post("/v1/cluster/restore").wantProblem(400, "not_confirmed")
		post("/v1/cluster/restore?confirm=no").wantProblem(400, "invalid_value")
		post(target, "Repr-Digest", sha256DigestHeaderValue([]byte("x"))).wantProblem(400, "digest_mismatch")
		post(target, "Repr-Digest", "sha-256=:x:").wantProblem(400, "invalid_header")
		post(target, "Content-Digest", "sha-256=:AAAA:").wantProblem(400, "invalid_header")
		a.post(target, "{}").wantProblem(415, "unsupported_media_type")
		a.post(target, "", "Content-Type", rest.MediaBinary).wantProblem(400, "no_body")
		if c.joinedCallLog() != "" {
			t.Errorf("unexpected cluster calls: %s", c.joinedCallLog())
		}
		checkDirEmpty(t, a.cfg.TempDir)
	})
}

// TestRestoreRejectsConcurrentRestore checks that only one restore runs at a time, and that a
// restore continues after its client disconnects.
func TestRestoreRejectsConcurrentRestore(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		entered, release := make(chan struct{}), make(chan struct{})
		c.onRestore = func(ctx context.Context) {
			close(entered)
			<-release
			if ctx.Err() != nil {
				t.Error("the restore was cancelled when the client disconnected")
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			r := httptest.NewRequestWithContext(ctx, "POST", "/v1/cluster/restore?confirm=true", strings.NewReader("x"))
			r.Host = "localhost"
			a.ServeHTTP(httptest.NewRecorder(), r)
		}()
		<-entered
		a.post("/v1/cluster/restore?confirm=true", "x", "Content-Type", rest.MediaBinary).wantProblem(409, "restore_in_progress")
		cancel()
		close(release)
		<-done
		if c.joinedCallLog() != "restore" {
			t.Errorf("got cluster calls %q, want one restore", c.joinedCallLog())
		}
		checkDirEmpty(t, a.cfg.TempDir)
	})
}

func TestRestoreRejectsTruncatedBody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		for _, head := range []string{"Content-Length: 100", "Transfer-Encoding: chunked"} {
			conn := a.dial()
			_, err := io.WriteString(conn, "POST /v1/cluster/restore?confirm=true HTTP/1.1\r\nHost: localhost\r\n"+head+"\r\n\r\n5\r\nabcde\r\n")
			if err != nil {
				t.Fatal(err)
			}
			if err := conn.Close(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if c.joinedCallLog() != "" {
			t.Errorf("unexpected cluster calls: %s", c.joinedCallLog())
		}
		checkDirEmpty(t, a.cfg.TempDir)
	})
}

func TestRestoreChecksDiskSpace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/v1/cluster/restore?confirm=true", strings.NewReader("x"))
		r.Host, r.ContentLength = "localhost", 1<<40 // more than the disk has
		w := httptest.NewRecorder()
		a.ServeHTTP(w, r)
		(&testResponse{t, w.Code, w.Header(), w.Body.Bytes()}).wantProblem(507, "disk_full")
		if c.joinedCallLog() != "" {
			t.Errorf("unexpected cluster calls: %s", c.joinedCallLog())
		}
		checkDirEmpty(t, a.cfg.TempDir)
	})
}

func TestBackupAndRestoreRespectDiskReserve(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		a.reconfigure(func(c *httpapi.Config) {
			c.DiskReserveBytes = func() int64 { return 1 << 60 }
		})
		a.post("/v1/cluster/backup", "").wantProblem(507, "disk_full")

		// Simulate a disk that fills up during an upload of unknown length. The reserved disk space is
		// zero at the first space check, and exceeds the disk's size at every later check.
		var reserve int64
		a.reconfigure(func(c *httpapi.Config) {
			c.DiskReserveBytes = func() int64 {
				defer func() { reserve = 1 << 60 }()
				return reserve
			}
		})
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/v1/cluster/restore?confirm=true", strings.NewReader("x"))
		r.Host, r.ContentLength = "localhost", -1
		w := httptest.NewRecorder()
		a.ServeHTTP(w, r)
		(&testResponse{t, w.Code, w.Header(), w.Body.Bytes()}).wantProblem(507, "disk_full")
		if c.joinedCallLog() != "" {
			t.Errorf("unexpected cluster calls: %s", c.joinedCallLog())
		}
		checkDirEmpty(t, a.cfg.TempDir)
	})
}

// stalledWriter blocks every write until its write deadline is moved into the past.
type stalledWriter struct {
	*httptest.ResponseRecorder
	onWrite           func()
	deadlineExpiredCh chan struct{}
}

func (w stalledWriter) Write([]byte) (int, error) {
	w.onWrite()
	<-w.deadlineExpiredCh
	return 0, os.ErrDeadlineExceeded
}

func (w stalledWriter) SetWriteDeadline(at time.Time) error {
	if !at.IsZero() && !at.After(time.Now()) {
		close(w.deadlineExpiredCh)
	}
	return nil
}

func TestStalledBackupIsAbortedWhenDiskFills(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		c.backupContent = []byte("backup")
		var reserve atomic.Int64
		a.reconfigure(func(c *httpapi.Config) {
			c.DiskReserveBytes = reserve.Load
		})
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/v1/cluster/backup", nil)
		r.Host = "localhost"
		defer func() {
			if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
				t.Errorf("the connection was not aborted: %v", err)
			}
		}()
		a.ServeHTTP(stalledWriter{httptest.NewRecorder(), func() { reserve.Store(1 << 60) }, make(chan struct{})}, r)
	})
}
