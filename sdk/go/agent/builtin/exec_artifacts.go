package builtin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/internal/download"
)

// maxCacheBytes limits the total size of the cached inputs. The least recently used files are
// evicted before each download, so the cache can exceed the limit by the files that are in use.
const maxCacheBytes = 2 << 30

// artifactStore transfers the input and output files of programs. It caches inputs by digest. It is
// safe for concurrent use.
type artifactStore struct {
	agent *agent.Agent
	// urlClient downloads the inputs that have a URL.
	urlClient *http.Client
	// cacheDir returns the cache directory, which it creates on first use.
	cacheDir func() (string, error)

	mu sync.Mutex
	// downloads holds a channel for each cache file that is being downloaded. The channel is closed
	// when the download ends.
	downloads map[string]chan struct{}
}

func newArtifactStore(a *agent.Agent, dialer *net.Dialer) *artifactStore {
	return &artifactStore{agent: a, urlClient: newURLClient(dialer), downloads: map[string]chan struct{}{}, cacheDir: sync.OnceValues(func() (string, error) {
		if base, err := os.UserCacheDir(); err == nil {
			dir := filepath.Join(base, "orrery", "artifacts", fmt.Sprintf("%x", sha256.Sum256([]byte(a.Namespace()+" "+a.ID())))[:16])
			if os.MkdirAll(dir, 0o700) == nil {
				return dir, nil
			}
		}
		return os.MkdirTemp("", "orrery-artifacts-")
	})}
}

func (s *artifactStore) newClient(ctx context.Context) (*client.Client, error) {
	token, httpClient, err := s.agent.Credentials(ctx)
	if err != nil {
		return nil, err
	}
	// The agent has already checked that it may send its token to these addresses.
	return client.New(client.Config{Addrs: s.agent.Addrs(), Token: token, HTTP: httpClient, Namespace: s.agent.Namespace(), Insecure: true})
}

// copyInputs copies the input files into the working directory. The program gets its own copies, so it
// cannot change the cache.
func (s *artifactStore) copyInputs(ctx context.Context, inputs map[string]execInput, w *workdir) error {
	for name, in := range inputs {
		src, err := s.open(ctx, in)
		if err == nil {
			err = errors.Join(w.copyFile(name, src), src.Close())
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		} else if e, ok := errors.AsType[*agent.Error](err); ok && e.Kind == "not_allowed" {
			return notAllowedError("cannot get the input file %s: %s", name, e.Message)
		} else if err != nil {
			return newHandlerError("input_unavailable", "cannot get the input file %s: %s", name, err)
		}
	}
	return nil
}

// open opens the cached copy of an input, and downloads the input first if necessary.
func (s *artifactStore) open(ctx context.Context, in execInput) (*os.File, error) {
	dir, err := s.cacheDir()
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, strings.TrimPrefix(in.digest, api.DigestPrefix))
	if f := openIntact(path); f != nil {
		_ = os.Chtimes(path, time.Time{}, time.Now())
		return f, nil
	}
	unlock, err := s.lockForDownload(ctx, dir, filepath.Base(path))
	if err != nil {
		return nil, err
	}
	defer unlock()
	if f := openIntact(path); f != nil {
		return f, nil // another job downloaded it in the meantime
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := s.download(ctx, in, path); err != nil {
		return nil, err
	}
	return os.Open(path)
}

func (s *artifactStore) download(ctx context.Context, in execInput, path string) error {
	if in.url != nil {
		return downloadURL(ctx, s.urlClient, in, path)
	}
	c, err := s.newClient(ctx)
	if err != nil {
		return err
	}
	return c.DownloadArtifact(ctx, in.digest, path, nil)
}

// lockForDownload waits until no other job is downloading the named cache file. It then evicts old
// files, except for those that are being downloaded.
func (s *artifactStore) lockForDownload(ctx context.Context, dir, name string) (unlock func(), err error) {
	s.mu.Lock()
	for s.downloads[name] != nil {
		done := s.downloads[name]
		s.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	s.downloads[name] = make(chan struct{})
	s.evictOldest(dir, maxCacheBytes)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(s.downloads[name])
		delete(s.downloads, name)
	}, nil
}

// openIntact opens a cache file, whose name is the SHA-256 hash of its content. It returns nil if the
// file is missing or its content has changed.
func openIntact(path string) *os.File {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, io.NewSectionReader(f, 0, math.MaxInt64)); err != nil || hex.EncodeToString(hash.Sum(nil)) != filepath.Base(path) {
		_ = f.Close()
		return nil
	}
	return f
}

// evictOldest deletes the least recently modified files until dir holds at most maxBytes. It skips
// the files that are being downloaded. The caller must hold s.mu.
func (s *artifactStore) evictOldest(dir string, maxBytes int64) {
	entries, _ := os.ReadDir(dir)
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && s.downloads[strings.TrimSuffix(e.Name(), download.PartialSuffix)] == nil {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, f := range files {
		if maxBytes -= f.Size(); maxBytes < 0 {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}

// uploadOutputs uploads the named files and returns their digests by name.
func (s *artifactStore) uploadOutputs(ctx context.Context, names []string, w *workdir) (map[string]string, error) {
	digests := map[string]string{}
	for _, name := range names {
		artifact, err := s.uploadOutput(ctx, name, w)
		if err != nil {
			return nil, err
		}
		digests[name] = artifact.Digest
	}
	return digests, nil
}

func (s *artifactStore) uploadOutput(ctx context.Context, name string, w *workdir) (*api.Artifact, error) {
	f, err := w.root.OpenFile(name, os.O_RDONLY|openNonblockFlag, 0)
	if err != nil {
		return nil, newHandlerError("output_file_missing", "cannot read the output file %s: %s", name, unwrapPathError(err))
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || w.owner != nil && !isOwnedBy(info, w.owner.UID) {
		return nil, newHandlerError("output_file_missing", "the output file %s is not a regular file that the program's user owns", name)
	}
	var artifact *api.Artifact
	c, err := s.newClient(ctx)
	if err == nil {
		artifact, err = c.UploadArtifact(ctx, f, info.Size(), client.UploadOptions{Name: filepath.Base(name)})
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	} else if err != nil {
		return nil, newHandlerError("upload_failed", "cannot upload the output file %s: %s", name, err)
	}
	return artifact, nil
}

// copyFile is like writeFile, but reads the content from src.
func (w *workdir) copyFile(name string, src io.Reader) error {
	if err := w.writeFile(name, nil); err != nil {
		return err
	}
	f, err := w.root.OpenFile(name, os.O_WRONLY|openNonblockFlag, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, src)
	return errors.Join(err, f.Close())
}
