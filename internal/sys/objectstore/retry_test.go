package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
)

const alphabet = "abcdefghijklmnopqrstuvwxyz"

// restoreBucket is like OpenForRestore. The handler also receives the request's number, starting at 1.
func restoreBucket(t *testing.T, handler func(http.ResponseWriter, *http.Request, int)) Store {
	t.Helper()
	var requests atomic.Int32
	b := fakeBucket(t, nettest.New(1), func(w http.ResponseWriter, r *http.Request) { handler(w, r, int(requests.Add(1))) }).(*bucket)
	b.maxReadOutage = longOutage
	return b
}

// serveAlphabet sends the headers for the requested range, and at most limit bytes of it.
func serveAlphabet(w http.ResponseWriter, r *http.Request, limit int) {
	full := httptest.NewRecorder()
	http.ServeContent(full, r, "", time.Now(), strings.NewReader(alphabet))
	for name := range full.Header() {
		w.Header().Set(name, full.Header().Get(name))
	}
	w.WriteHeader(full.Code)
	_, _ = w.Write(full.Body.Next(limit))
	w.(http.Flusher).Flush()
}

func TestDownloadResumes(t *testing.T) {
	for name, c := range map[string]struct {
		serve   func(w http.ResponseWriter, r *http.Request, n int) // from the second request on
		wantErr string
	}{
		"breaks after every byte": {serve: func(w http.ResponseWriter, r *http.Request, _ int) { serveAlphabet(w, r, 1) }},
		"stalls after every byte": {serve: func(w http.ResponseWriter, r *http.Request, _ int) {
			serveAlphabet(w, r, 1)
			<-r.Context().Done()
		}},
		"outage": {serve: func(w http.ResponseWriter, r *http.Request, n int) {
			if n < 100 {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			serveAlphabet(w, r, 100)
		}},
		"range ignored": {serve: func(w http.ResponseWriter, r *http.Request, _ int) {
			r.Header.Del("Range")
			serveAlphabet(w, r, 100)
		}},
		"replaced": {wantErr: "was replaced", serve: func(w http.ResponseWriter, r *http.Request, _ int) {
			w.Header().Set("ETag", `"new"`)
			serveAlphabet(w, r, 100)
		}},
		"no progress": {wantErr: "interrupted after 3 bytes", serve: func(w http.ResponseWriter, r *http.Request, _ int) { serveAlphabet(w, r, 0) }},
		"denied once": {wantErr: "AccessDenied", serve: func(w http.ResponseWriter, r *http.Request, n int) {
			if n == 2 {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			serveAlphabet(w, r, 100)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := restoreBucket(t, func(w http.ResponseWriter, r *http.Request, n int) {
					if n == 1 {
						serveAlphabet(w, r, 3)
					} else {
						c.serve(w, r, n)
					}
				})
				got, err := read(t.Context(), s, "base")
				if c.wantErr != "" {
					wantError(t, err, c.wantErr)
				} else if err != nil || string(got) != alphabet {
					t.Errorf("read %q, %v", got, err)
				}
			})
		})
	}
}

func TestCancellationEndsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := restoreBucket(t, func(w http.ResponseWriter, r *http.Request, _ int) { serveAlphabet(w, r, 0) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if _, err := read(ctx, s, "base"); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("got %v after %s", err, time.Since(start))
		}
	})
}

func TestWrongEndpointFailsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := restoreBucket(t, func(http.ResponseWriter, *http.Request, int) { panic(http.ErrAbortHandler) })
		start := time.Now()
		_, err := s.List(t.Context(), "")
		wantError(t, err, "check AWS_ENDPOINT_URL")
		if elapsed := time.Since(start); elapsed > 2*firstContactOutage {
			t.Errorf("failed after %s", elapsed)
		}
	})
}

func TestListingResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := restoreBucket(t, func(w http.ResponseWriter, r *http.Request, _ int) {
			fmt.Fprint(w, "<ListBucketResult>")
			if r.FormValue("continuation-token") != "" {
				return // every second page is truncated
			}
			last, _ := strconv.Atoi(strings.TrimPrefix(r.FormValue("start-after"), "prod/"))
			fmt.Fprintf(w, "<Contents><Key>prod/%d</Key></Contents><IsTruncated>%t</IsTruncated>"+
				"<NextContinuationToken>next</NextContinuationToken></ListBucketResult>", last+1, last < 2)
		})
		got, err := s.List(t.Context(), "")
		if err != nil || len(got) != 3 || got[2].Name != "3" {
			t.Errorf("List = %v, %v", got, err)
		}
	})
}

func TestUploadKeepsPartsDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var received atomic.Int64
		var tag atomic.Value
		s := restoreBucket(t, func(w http.ResponseWriter, r *http.Request, n int) {
			size, _ := io.Copy(io.Discard, r.Body)
			switch {
			case n == 1:
				tag.Store(r.Header.Get("X-Amz-Meta-" + uploadTagKey))
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case n > 2 && n < 50:
				panic(http.ErrAbortHandler)
			case r.Method == http.MethodPut:
				received.Add(size)
			case r.Method == http.MethodPost: // as if the response to an earlier attempt had been lost
				http.Error(w, "<Error><Code>NoSuchUpload</Code></Error>", http.StatusNotFound)
			default:
				w.Header().Set("X-Amz-Meta-"+uploadTagKey, tag.Load().(string))
				serveAlphabet(w, r, 0)
			}
		})
		const size = partBytes + 1
		must(t, s.Put(t.Context(), "base", bytes.NewReader(make([]byte, size)), size))
		if received.Load() != size {
			t.Errorf("the server received %d of %d bytes", received.Load(), size)
		}
	})
}
