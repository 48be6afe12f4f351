package builtin

import (
	"cmp"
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
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/download"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/shirou/gopsutil/v4/disk"
)

const (
	// maxCacheBytes limits the total size of the cached inputs. The least recently used files are
	// evicted before each download, so the cache can exceed the limit by the files that are in use.
	maxCacheBytes = 2 << 30
	// lockSuffix is appended to the name of a download to get the name of its lock file.
	lockSuffix = ".lock"
	// lockPollInterval is how often a job checks a download that another job has locked.
	lockPollInterval = 200 * time.Millisecond
	// lockedDownloadTimeout is how long such a download may make no progress before the job starts its
	// own. The lock's holder may be a suspended process.
	lockedDownloadTimeout = 20 * time.Second
)

// errTooLarge is wrapped by the error for an input that exceeds its max_size or the disk space.
var errTooLarge = errors.New("the file is too large")

// artifactStore transfers the input and output files of programs. It is safe for concurrent use.
//
// It caches inputs by digest, in a directory that all agents with the same user and namespace share.
// A verified file is named by its hash. A download is named HASH-SOURCE, so that a slow server does not
// delay jobs that get the same content from another source. Only the holder of a download's lock may
// change or delete its files.
type artifactStore struct {
	agent *agent.Agent
	// urlClient downloads the inputs that have a URL.
	urlClient *http.Client
	// cacheDir returns the cache directory, which it creates if necessary.
	cacheDir func() (string, error)
	// freeBytes returns the available space on the file system that holds dir.
	freeBytes func(dir string) int64
}

func newArtifactStore(a *agent.Agent, dialer *net.Dialer) *artifactStore {
	return &artifactStore{
		agent:     a,
		urlClient: newURLClient(dialer),
		freeBytes: freeDiskBytes,
		cacheDir: func() (string, error) {
			return createCacheDir("artifacts", shortHash(cmp.Or(a.Namespace(), job.DefaultNamespace)))
		},
	}
}

func shortHash(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// createCacheDir creates a private directory in the user's cache directory, or else in the temporary directory.
func createCacheDir(kind, name string) (string, error) {
	if base, err := os.UserCacheDir(); err == nil {
		dir := filepath.Join(base, "orrery", kind, name)
		if os.MkdirAll(dir, 0o700) == nil {
			return dir, nil
		}
	}

	// The temporary directory is shared, so another user may have created this path first. Check its owner.
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("orrery-%s-%d-%s", kind, os.Geteuid(), name))
	_ = os.Mkdir(dir, 0o700)
	info, err := os.Lstat(dir)
	if err != nil || !info.IsDir() || !isOwnedBy(info, uint32(os.Geteuid())) {
		return "", fmt.Errorf("cannot use %s as the cache directory; set XDG_CACHE_HOME or HOME to a writable directory", dir)
	}
	return dir, nil
}

// freeDiskBytes returns the available space in dir, or a huge number if it is not known.
func freeDiskBytes(dir string) int64 {
	usage, err := disk.Usage(dir)
	if err != nil || usage.Total == 0 {
		return math.MaxInt64
	}
	return int64(min(usage.Free, math.MaxInt64))
}

func (s *artifactStore) newClient(ctx context.Context) (*client.Client, error) {
	token, httpClient, err := s.agent.Credentials(ctx)
	if err != nil {
		return nil, err
	}
	// The agent has already checked that it may send its token to these addresses.
	return client.New(client.Config{
		Addrs:             s.agent.KnownAddrs(),
		Token:             token,
		HTTP:              httpClient,
		Namespace:         s.agent.Namespace(),
		Insecure:          true,
		IgnoreEnvironment: true,
	})
}

// logTransferWait returns a function that explains in the job's log why a transfer is delayed.
func logTransferWait(j *agent.RawJob, verb, name string) func(error) {
	return func(err error) {
		j.LogLine("warn", fmt.Sprintf("cannot %s %s; retrying for up to %s: %s",
			verb, name, job.DurationOf(transferRetryTimeout), err))
	}
}

// copyInputs copies the input files into the working directory. The program gets its own copies, so it
// cannot change the cache.
func (s *artifactStore) copyInputs(ctx context.Context, j *agent.RawJob, inputs map[string]payloads.Input, w *workdir) error {
	for name, input := range inputs {
		src, err := s.open(ctx, input, logTransferWait(j, "download", name))
		if err == nil {
			err = errors.Join(w.copyFile(name, src), src.Close())
		}
		if errors.Is(err, syscall.ENOSPC) {
			if dir, err := s.cacheDir(); err == nil {
				evictOldest(dir, 0) // make room for the next attempt
			}
		}

		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if e, ok := errors.AsType[*agent.Error](err); ok && e.Kind == "not_allowed" {
			return notAllowedError("cannot get the input file %s: %s", name, e.Message)
		}
		if err != nil {
			return newHandlerError("input_unavailable", "cannot get the input file %s: %s", name, err)
		}
	}
	return nil
}

// open opens the cached copy of an input, and downloads the input first if necessary.
//
// If another job is downloading the same input, open waits for that job instead. If that download
// stalls, its lock may never be released, so the waiting jobs move on to a download with another name.
func (s *artifactStore) open(ctx context.Context, input payloads.Input, onWait func(error)) (*os.File, error) {
	dir, err := s.cacheDir()
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, strings.TrimPrefix(input.Digest(), api.DigestPrefix))
	source := ""
	if input.URL.Parsed != nil {
		source = redactURL(input.URL.Parsed) // a new signature must not prevent resuming
	}
	downloadPath := path + "-" + shortHash(source)

	// Wait until the file is cached, or until this job holds the lock of a download.
	var lastSize int64
	grownAt := time.Now()
	for {
		partial, err := os.Stat(downloadPath + download.PartialSuffix)
		hasProgressed := err == nil && partial.Size() != lastSize
		if hasProgressed {
			lastSize = partial.Size()
			grownAt = time.Now()
		} else if time.Since(grownAt) > lockedDownloadTimeout {
			downloadPath = path + "-" + shortHash(downloadPath) // all waiting jobs choose the same name
			grownAt = time.Now()
		}

		if f := openIntact(path); f != nil {
			_ = os.Chtimes(path, time.Time{}, time.Now()) // evictOldest takes this as the time of the last use
			return f, nil
		}

		unlock, err := atomicfs.TryLock(downloadPath + lockSuffix)
		if err != nil {
			return nil, err
		}
		if unlock != nil {
			defer unlock()
			break
		}
		if !ctxutil.Sleep(ctx, lockPollInterval) {
			return nil, context.Cause(ctx)
		}
	}

	if f := openIntact(path); f != nil {
		return f, nil // another job downloaded it in the meantime
	}
	return s.downloadToCache(ctx, input, downloadPath, path, onWait)
}

// downloadToCache downloads an input, moves it to path and opens it. The caller holds the lock of downloadPath.
func (s *artifactStore) downloadToCache(
	ctx context.Context, input payloads.Input, downloadPath, path string, onWait func(error),
) (*os.File, error) {
	dir := filepath.Dir(path)
	evictOldest(dir, maxCacheBytes)
	err := retryTransfer(ctx, onWait, func(ctx context.Context, progress func(int64)) error {
		return s.download(ctx, input, downloadPath, progress)
	})
	if err != nil {
		if errors.Is(err, errTooLarge) || errors.Is(err, syscall.ENOSPC) {
			_ = os.Remove(downloadPath + download.PartialSuffix)
		}
		return nil, err
	}

	// Open the file first, because another job may evict it as soon as it is renamed. Unlike os.Open,
	// OpenInRoot lets Windows rename the open file.
	f, err := os.OpenInRoot(dir, filepath.Base(downloadPath))
	_ = os.Rename(downloadPath, path) // after a failure, the file is only missing from the cache
	return f, err
}

// download writes an input to path. It fails with errTooLarge if the input exceeds its max_size, or if
// the disk has no space for the program's copy even after the cache is emptied.
func (s *artifactStore) download(ctx context.Context, input payloads.Input, path string, progress func(done int64)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	onProgress := func(done, total int64) {
		progress(done)
		if err := s.ensureRoom(input, filepath.Dir(path), done, max(done, total)); err != nil {
			cancel(err)
		}
	}

	if input.URL.Parsed != nil {
		return downloadURL(ctx, s.urlClient, input, path, onProgress)
	}
	c, err := s.newClient(ctx)
	if err != nil {
		return err
	}
	return c.Artifacts.Download(ctx, input.Digest(), path, onProgress)
}

// ensureRoom returns errTooLarge if a download of at least size bytes cannot be completed. It empties
// the cache in dir if that is necessary to make room.
func (s *artifactStore) ensureRoom(input payloads.Input, dir string, done, size int64) error {
	if input.MaxSize > 0 && Size(size) > input.MaxSize {
		return fmt.Errorf("%w: it exceeds its max_size of %s", errTooLarge, input.MaxSize)
	}

	// The disk needs room for the rest of the download and for the program's copy, which is
	// 2*size - done bytes. Both sides are halved to avoid an overflow.
	fits := func() bool { return size <= s.freeBytes(dir)/2+done/2 }
	if fits() {
		return nil
	}
	evictOldest(dir, 0)
	if fits() {
		return nil
	}
	return fmt.Errorf("%w: it has at least %s, and the disk of %s has no space for two copies", errTooLarge, Size(size), dir)
}

// openIntact opens a cache file, whose name is the SHA-256 hash of its content. It returns nil if the
// file is missing or its content has changed.
func openIntact(path string) *os.File {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}

	hash := sha256.New()
	_, err = io.Copy(hash, io.NewSectionReader(f, 0, math.MaxInt64))
	if err != nil || hex.EncodeToString(hash.Sum(nil)) != filepath.Base(path) {
		_ = f.Close()
		return nil
	}
	return f
}

// evictOldest deletes the least recently modified files until dir holds at most maxBytes. It skips
// the files that are being downloaded. A job that has opened a deleted file can still read it.
func evictOldest(dir string, maxBytes int64) {
	entries, _ := os.ReadDir(dir)
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })

	// The newest files come first, and are kept until they have used up maxBytes.
	for _, file := range files {
		maxBytes -= file.Size()
		if maxBytes >= 0 {
			continue
		}

		// A verified file is named HASH. The files of a download are named HASH-SOURCE, with various suffixes.
		name, _, _ := strings.Cut(file.Name(), ".")
		if isDownload := strings.Contains(name, "-"); !isDownload {
			_ = os.Remove(filepath.Join(dir, file.Name()))
			continue
		}
		if unlock, _ := atomicfs.TryLock(filepath.Join(dir, name+lockSuffix)); unlock != nil {
			_ = os.Remove(filepath.Join(dir, name+download.PartialSuffix))
			_ = os.Remove(filepath.Join(dir, name))
			unlock()
		}
	}
}

// uploadOutputs uploads the files that the patterns select, and returns their digests by name. If there are
// no patterns, w may be nil.
func (s *artifactStore) uploadOutputs(
	ctx context.Context, j *agent.RawJob, patterns []string, w *workdir,
) (map[string]string, error) {
	names, err := w.findArtifacts(patterns)
	if err != nil {
		return nil, err
	}

	digests := map[string]string{}
	for _, name := range names {
		artifact, err := s.uploadOutput(ctx, name, w, logTransferWait(j, "upload", name))
		if err != nil {
			return nil, err
		}
		digests[name] = artifact.Digest
	}
	return digests, nil
}

func (s *artifactStore) uploadOutput(ctx context.Context, name string, w *workdir, onWait func(error)) (*api.Artifact, error) {
	file, err := w.root.OpenFile(name, os.O_RDONLY|openNonblockFlag, 0)
	if err != nil {
		return nil, newHandlerError("output_file_missing", "cannot read the output file %s: %s", name, unwrapPathError(err))
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || !w.owns(info) {
		return nil, newHandlerError("output_file_missing",
			"the output file %s is not a regular file that the program's user owns; to keep links, put the files in an archive with tar", name)
	}

	// An artifact is identified by its digest, so a repeated upload stores no second copy.
	var artifact *api.Artifact
	err = retryTransfer(ctx, onWait, func(ctx context.Context, progress func(int64)) error {
		c, err := s.newClient(ctx)
		if err != nil {
			return err
		}
		artifact, err = c.Artifacts.Upload(ctx, file, info.Size(), client.UploadOptions{
			Name:     filepath.Base(name),
			Progress: func(done, _ int64) { progress(done) },
		})
		return err
	})
	if err == nil {
		return artifact, nil
	}

	// If the agent is stopping, report a failed upload, which tells the user that the command has succeeded.
	// Any other cancellation is returned as it is.
	cause := context.Cause(ctx)
	if errors.Is(cause, agent.ErrStopped) {
		err = cause
	} else if cause != nil {
		return nil, cause
	}
	return nil, newHandlerError(wire.KindUploadFailed,
		"the command succeeded, but the agent cannot upload the output file %s: %s", name, err)
}

// copyFile is like writeFile, but reads the content from src.
func (w *workdir) copyFile(name string, src io.Reader) error {
	if err := w.writeFile(name, nil, inputFileMode); err != nil {
		return err
	}
	f, err := w.root.OpenFile(name, os.O_WRONLY|openNonblockFlag, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, src)
	return errors.Join(err, f.Close())
}
