package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/testing/s3test"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, location string) Store {
	t.Helper()
	s, err := Open(location)
	must(t, err)
	return s
}

func read(ctx context.Context, s Store, name string) ([]byte, error) {
	r, err := s.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// wantError also checks that err has no credential, and does not look like a missing object.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "test-key") || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

// checkStore checks the contract of Store on an empty store.
func checkStore(t *testing.T, s Store, size int64) {
	t.Helper()
	ctx := t.Context()
	wantList := func(prefix, want string) {
		t.Helper()
		if got, err := s.List(ctx, prefix); err != nil || fmt.Sprint(got) != want {
			t.Errorf("List(%q) = %v, %v; want %s", prefix, got, err, want)
		}
	}
	wantList("", "[]")
	for _, name := range []string{"log/b", "log/a", "log.x", "head"} {
		must(t, s.Put(ctx, name, strings.NewReader(name), 3))
	}
	wantList("", "[{head 3} {log.x 3} {log/a 3} {log/b 3}]")
	if got, err := s.Dirs(ctx, ""); err != nil || fmt.Sprint(got) != "[log]" {
		t.Errorf("Dirs = %v, %v; want [log]", got, err)
	}
	wantList("log/", "[{log/a 3} {log/b 3}]")
	wantList("log/b", "[{log/b 3}]")

	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	must(t, s.Put(ctx, "head", bytes.NewBuffer(content), size))
	if s.Put(ctx, "head", bytes.NewBuffer(content[1:]), size) == nil {
		t.Error("Put accepted truncated content")
	}
	if got, err := read(ctx, s, "head"); err != nil || !bytes.Equal(got, content) {
		t.Errorf("read the wrong content: %d bytes, %v", len(got), err)
	}
	must(t, errors.Join(s.Delete(ctx, "head"), s.Delete(ctx, "head")))
	if _, err := s.Get(ctx, "head"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Get after Delete: %v", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	_, err := s.List(ctx, "")
	wantError(t, err, context.Canceled.Error())
}

func TestDirectory(t *testing.T) {
	checkStore(t, open(t, t.TempDir()), 100)
}

func TestUnmountedDirectory(t *testing.T) {
	err := open(t, filepath.Join(t.TempDir(), "orrery")).Put(t.Context(), "head", strings.NewReader("x"), 1)
	wantError(t, err, "mount or create it")
}

func TestDirectoryRemovesAbandonedFiles(t *testing.T) {
	d := dir(t.TempDir())
	old, active := d.path(partialDir+"/"+partialPrefix+"old"), d.path(partialDir+"/"+partialPrefix+"active")
	unrelated := d.path(partialDir + "/unrelated")
	must(t, errors.Join(os.Mkdir(d.path(partialDir), 0o700), os.WriteFile(old, nil, 0o600), os.WriteFile(active, nil, 0o600),
		os.WriteFile(unrelated, nil, 0o600), os.Chtimes(unrelated, time.Time{}, time.Now().Add(-2*time.Hour)),
		os.Chtimes(old, time.Time{}, time.Now().Add(-2*time.Hour))))
	checkStore(t, d, 100)
	if left, _ := filepath.Glob(d.path(partialDir + "/[^.]*")); !slices.Equal(left, []string{active, unrelated}) {
		t.Errorf("partial files: %v", left)
	}
}

func TestRealBucket(t *testing.T) {
	s3test.Start(t)
	checkStore(t, open(t, "s3://backups"), 100)
	checkStore(t, open(t, "s3://backups/lo/"), 40<<20) // five parts

	t.Setenv("AWS_REGION", "")
	s := open(t, "s3://backups/pages")
	for i := range 1001 {
		must(t, s.Put(t.Context(), fmt.Sprint(i), strings.NewReader("x"), 1))
	}
	if all, err := s.List(t.Context(), ""); len(all) != 1001 {
		t.Errorf("listed %d objects: %v", len(all), err)
	}
	_, err := open(t, "s3://missing").Get(t.Context(), "head")
	wantError(t, err, "create the bucket")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test-key-wrong")
	_, err = open(t, "s3://backups").Get(t.Context(), "head")
	wantError(t, err, "check AWS_SECRET_ACCESS_KEY")
}

func TestInvalidLocations(t *testing.T) {
	for _, location := range []string{"", "s3://", "s3:/backups", "s3//backups", "gs://backups", "s3://id:test-key/x@backups", "s3://backups/a?secret=test-key"} {
		_, err := Open(location)
		wantError(t, err, "s3://BUCKET/PREFIX")
	}
	for _, endpoint := range []string{"host:9000", "https://id:test-key@host", "https://host/backups"} {
		s3test.SetEnv(t, endpoint)
		_, err := Open("s3://backups")
		wantError(t, err, "https://HOST[:PORT]")
	}
}

// fakeBucket returns a store that sends its requests to handler over an in-memory network.
func fakeBucket(t *testing.T, network *nettest.Network, handler http.HandlerFunc) Store {
	t.Helper()
	s3test.SetEnv(t, network.Host("10.0.0.1").StartServer(t, handler).URL)
	s, err := openBucket("backups/prod", network.Host("10.0.0.2").DialContext)
	must(t, err)
	return s
}

func TestErrorsOmitCredentials(t *testing.T) {
	s := fakeBucket(t, nettest.New(1), func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "<Error><Code>AccessDenied</Code><Message>"+r.Header.Get("Authorization")+"</Message></Error>", http.StatusForbidden)
	})
	err := s.Delete(t.Context(), "head")
	wantError(t, err, "delete s3://backups/prod/head")
	wantError(t, err, "s3:DeleteObject")
}

func TestCredentialSources(t *testing.T) {
	for _, source := range []string{"file", "role"} {
		s := fakeBucket(t, nettest.New(1), func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Last-Modified", time.Now().Format(http.TimeFormat))
			if r.URL.Path == "/role" {
				fmt.Fprint(w, `{"AccessKeyId": "role", "SecretAccessKey": "x"}`)
			} else {
				fmt.Fprint(w, r.Header.Get("Authorization"))
			}
		})
		file, token := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "token")
		must(t, cmp.Or(os.WriteFile(file, []byte("[role]\n[file]\naws_access_key_id=file\naws_secret_access_key=x\n"), 0o600), os.WriteFile(token, []byte("x"), 0o600)))
		for name, value := range map[string]string{
			"ACCESS_KEY_ID": "", "SECRET_ACCESS_KEY": "", "WEB_IDENTITY_TOKEN_FILE": "", "CONTAINER_CREDENTIALS_RELATIVE_URI": "",
			"PROFILE": source, "SHARED_CREDENTIALS_FILE": file, "CONFIG_FILE": os.DevNull,
			"CONTAINER_CREDENTIALS_FULL_URI": os.Getenv("AWS_ENDPOINT_URL") + "/role", "CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
		} {
			t.Setenv("AWS_"+name, value)
		}
		if got, err := read(t.Context(), s, "head"); !strings.Contains(string(got), "Credential="+source+"/") {
			t.Errorf("%s: signed with %q: %v", source, got, err)
		}
	}
}

func TestOnlyStalledTransfersTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks, chunkBytes = 10, 64 << 10
		network := nettest.New(1)
		network.SetBufferSize(chunkBytes / 2)
		s := fakeBucket(t, network, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Last-Modified", time.Now().Format(http.TimeFormat))
			for range chunks {
				if _, err := io.CopyN(io.Discard, r.Body, chunkBytes); err != nil {
					_, _ = w.Write(make([]byte, chunkBytes))
				}
				if strings.HasSuffix(r.URL.Path, "stalled") {
					<-t.Context().Done()
					return
				}
				time.Sleep(stallTimeout / 3)
			}
		})
		for name, want := range map[string]string{"slow": "<nil>", "stalled": "timeout"} {
			wantError(t, s.Put(t.Context(), name, bytes.NewReader(make([]byte, chunks*chunkBytes)), chunks*chunkBytes), want)
			_, err := read(t.Context(), s, name)
			wantError(t, err, want)
		}
	})
}
