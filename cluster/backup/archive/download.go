package archive

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"sync"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// prefetchSegments is the number of segments that are downloaded concurrently.
const prefetchSegments = 16

// read passes an object's decrypted content to use.
func (cfg *Config) read(ctx context.Context, object Object, use func(io.Reader) error) error {
	body, err := cfg.Store.Get(ctx, object.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err != nil {
		return environmentError{err}
	}
	defer body.Close()

	source := &errorTrackingReader{r: ctxutil.NewReader(ctx, body)}
	err = cfg.decrypt(bufio.NewReader(source), use)
	if source.err != nil { // the download itself failed, although the decoder may have mistaken that for a damaged object
		return environmentError{source.err}
	}
	return err
}

// decrypt rejects an unencrypted object if there is a key, because anyone with write access to the
// store could have forged it.
func (cfg *Config) decrypt(stored *bufio.Reader, use func(io.Reader) error) error {
	encrypted := backupfile.StartsEncrypted(stored)
	plain, err := backupfile.Decrypt(stored, cfg.Keys)
	if err != nil {
		return err
	}
	if len(cfg.Keys) > 0 && !encrypted {
		return errors.New("it is not encrypted (omit --decrypt-with only if the cluster did not encrypt its backups at that time)")
	}
	return use(plain)
}

// downloadBase writes a base to path, uncompressed, and verifies it.
func (cfg *Config) downloadBase(ctx context.Context, base Object, path string) (info backupfile.Info, err error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return info, err
	}
	err = cfg.read(ctx, base, func(r io.Reader) error {
		progress := &downloadProgress{report: cfg.Progress, total: base.Size}
		return bulkio.Copy(file, io.TeeReader(r, progress))
	})
	if err := errors.Join(err, file.Close()); err != nil {
		return info, err
	}

	cfg.Progress("verifying the base backup", 0, 0)
	// A restore needs space for two copies of the database: the base and the result.
	checkSpace := func(size int64) error { return backupfile.CheckFreeSpace(path, 2*size, 0) }
	if err := backupfile.Decompress(ctx, path, checkSpace); err != nil {
		return info, err
	}
	info, err = backupfile.Verify(ctx, path)
	if err == nil && BaseOf(info).label() != base.label() {
		err = errRenamed
	}
	return info, err
}

type downloadProgress struct {
	report      func(step string, done, total int64)
	done, total int64
}

func (p *downloadProgress) Write(b []byte) (int, error) {
	p.done += int64(len(b))
	p.report("downloading the base backup", p.done, p.total)
	return len(b), nil
}

type fetchedSegment struct {
	entries []fsm.Entry
	err     error
}

func (cfg *Config) fetchSegment(ctx context.Context, segment Object) (fetched fetchedSegment) {
	fetched.err = cfg.read(ctx, segment, func(r io.Reader) error {
		data, err := io.ReadAll(io.LimitReader(r, maxSegmentBytes))
		if err == nil {
			fetched.entries, err = decodeSegment(segment, data)
		}
		return err
	})
	return fetched
}

// prefetch yields the segments in order, while it downloads the next ones.
func (cfg *Config) prefetch(ctx context.Context, segments []Object) iter.Seq2[Object, fetchedSegment] {
	return func(yield func(Object, fetchedSegment) bool) {
		var downloads sync.WaitGroup
		defer downloads.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		var results []chan fetchedSegment
		// results has one channel for each download that has started. Before waiting for segment i, start
		// the downloads that have entered the window of prefetchSegments.
		for i, segment := range segments {
			notStarted := segments[len(results):min(i+prefetchSegments, len(segments))]
			for _, ahead := range notStarted {
				result := make(chan fetchedSegment, 1)
				results = append(results, result)
				downloads.Go(func() { result <- cfg.fetchSegment(ctx, ahead) })
			}
			if !yield(segment, <-results[i]) {
				return
			}
		}
	}
}
