package filewatch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/filetree"
)

// defaultMaxFiles is the number of files that a watcher tracks. It ignores further files and logs a
// warning. A file takes about 400 bytes of memory, plus its path.
const defaultMaxFiles = 100_000

// maxPathBytes limits an encoded absolute path, so that an event stays below the size limit for
// event data. An event that the cluster always rejects would block the events of all later files.
const maxPathBytes = 2048

// openFileWarningDelay is how long a writer may keep a file open before the watcher logs a warning.
const openFileWarningDelay = time.Minute

// Config configures a [Watcher]. All fields except StateFile are required.
type Config struct {
	// Dir is the directory to watch, including its subdirectories. Events contain its absolute path.
	Dir string
	// Settle is how long a file must stay unchanged before it is reported.
	Settle time.Duration
	// AgentID is the subject of the events.
	AgentID string
	// StateFile saves the reported files, so that a later watcher does not report them again. If it is
	// inside Dir, its name must start with a dot.
	StateFile string
	// Emit stores an event in the cluster. If it fails, the next scan reports the file again.
	Emit func(context.Context, api.EventRequest) error
	Log  *slog.Logger
}

// eventData is the data of a file.changed event.
type eventData struct {
	Directory string `json:"directory"`
	Path      string `json:"path"`
	Size      int64  `json:"size"`
	Modified  string `json:"modified"`
	Initial   bool   `json:"initial"`
}

// version is the most recently observed state of a file.
type version struct {
	stamp     stamp
	info      fs.FileInfo // nil for a version from the history, until a scan finds it
	firstSeen time.Time
	lastScan  int  // the number of the last scan that found the file
	initial   bool // the first scan found this version
	reported  bool
	// warnedFor is the start of the write about which the watcher has logged a warning.
	warnedFor time.Time
}

func (v *version) matches(info fs.FileInfo) bool {
	return v.stamp == stampOf(info) && (v.info == nil || os.SameFile(v.info, info))
}

// A Watcher reports the changed files in one directory tree. It keeps no queue of events. A file
// stays marked as unreported until the cluster has stored its event.
type Watcher struct {
	cfg      Config
	maxFiles int
	files    map[string]*version
	scans    int
	// scanRepeatedly sets history and writers.
	history *history
	writers *writerTracker
}

// New returns a watcher, or an error if cfg.Dir is not a readable directory.
func New(cfg Config) (*Watcher, error) {
	root, err := os.OpenRoot(cfg.Dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	cfg.Dir, err = filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, err
	}
	return &Watcher{cfg: cfg, maxFiles: defaultMaxFiles, files: make(map[string]*version)}, nil
}

// Run scans the directory until ctx is cancelled. If scans fail, it keeps trying and logs a warning
// once a minute.
func (w *Watcher) Run(ctx context.Context) {
	writers := newWriterTracker(w.cfg.Dir, w.cfg.Log)
	defer writers.close()
	go writers.run()
	w.scanRepeatedly(ctx, writers)
}

func (w *Watcher) scanRepeatedly(ctx context.Context, writers *writerTracker) {
	w.writers = writers
	w.history = loadHistory(w.cfg.StateFile, w.cfg.Log)
	for name, reported := range w.history.reported {
		w.files[name] = &version{stamp: reported, reported: true}
	}

	var lastWarning time.Time
	for {
		err := w.scan(ctx)
		if err != nil && ctx.Err() == nil && time.Since(lastWarning) > time.Minute {
			lastWarning = time.Now()
			w.cfg.Log.Warn("cannot report some watched files; will retry", "directory", w.cfg.Dir, "error", err)
		}

		if !ctxutil.Sleep(ctx, w.cfg.Settle/2) {
			return
		}
	}
}

// scan visits every file once and reports those that have settled. It continues after an error.
func (w *Watcher) scan(ctx context.Context) error {
	w.scans++
	root, err := os.OpenRoot(w.cfg.Dir) // open it each time, because the directory may have been replaced
	if errors.Is(err, fs.ErrNotExist) {
		w.evictMissingFiles(nil) // a restored file can have the same inode number, size and modification time
	}
	if err != nil {
		return err
	}
	defer root.Close()

	var fileErr, emitErr error
	unreadable := make(map[string]bool)
	err = filetree.Walk(root, ".", func(name string, entry fs.DirEntry, err error) error {
		hidden := name != "." && strings.HasPrefix(path.Base(name), ".")
		var file *version
		switch {
		case err != nil: // handled below, together with errors from observe
		case hidden && entry.IsDir():
			return fs.SkipDir
		case entry.IsDir():
			w.writers.watch(name)
		case !hidden && entry.Type().IsRegular():
			file, err = w.observe(root, name)
		}

		// A file that was deleted during the scan is not an error. After any other error, keep the
		// tracked files at or below this path, because they may still exist.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			fileErr = err
			if entry == nil || entry.IsDir() || w.files[name] != nil {
				unreadable[name] = true
			}
		}

		// After one event fails, leave the rest for the next scan. The cluster is probably unreachable.
		if file != nil && !file.reported && emitErr == nil {
			emitErr = w.reportIfComplete(ctx, root, name, file)
		}
		return ctx.Err()
	})
	if err != nil {
		return err // the scan was interrupted, so the files that it has not found may still exist
	}

	w.evictMissingFiles(unreadable)
	w.writers.finishScan()
	return errors.Join(fileErr, emitErr)
}

// reportIfComplete emits a file's event if the file has settled and no writer is known to have it open.
func (w *Watcher) reportIfComplete(ctx context.Context, root *os.Root, name string, file *version) error {
	if since, isWriting := w.writers.writingSince(name); isWriting {
		w.warnIfOpenTooLong(name, file, since)
		return nil
	}
	if time.Since(file.firstSeen) < w.cfg.Settle {
		return nil
	}
	if w.writers.hasUnseenWriter(name) {
		w.warnIfOpenTooLong(name, file, file.firstSeen)
		return nil
	}

	// The writer may have added its last data and closed the file since the scan observed it.
	if info, err := root.Lstat(name); err != nil || !file.matches(info) {
		return nil //nolint:nilerr // the next scan handles the change or the error
	}

	if err := w.cfg.Emit(ctx, w.event(name, file)); err != nil {
		return err
	}
	file.reported = true
	w.history.add(name, file.stamp)
	return nil
}

// warnIfOpenTooLong logs one warning for the write that started at since.
func (w *Watcher) warnIfOpenTooLong(name string, file *version, since time.Time) {
	if time.Since(since) >= openFileWarningDelay && !since.Equal(file.warnedFor) {
		file.warnedFor = since
		w.cfg.Log.Warn("a watched file is still open for writing; it will be reported when its writer closes it",
			"directory", w.cfg.Dir, "path", name)
	}
}

// evictMissingFiles stops tracking the files that the latest scan did not find. It keeps the files under an
// unreadable path, so that a temporary error does not repeat their events.
func (w *Watcher) evictMissingFiles(unreadable map[string]bool) {
	for name, file := range w.files {
		if file.lastScan == w.scans {
			continue
		}

		// Walk up the path until it reaches an unreadable directory or the root.
		ancestor := name
		for ancestor != "." && !unreadable[ancestor] {
			ancestor = path.Dir(ancestor)
		}
		if !unreadable[ancestor] {
			delete(w.files, name)
			w.history.remove(name)
		}
	}
}

// observe records and returns the current version of a file.
func (w *Watcher) observe(root *os.Root, name string) (*version, error) {
	info, err := root.Lstat(name)
	if err != nil {
		return nil, err
	}

	file := w.files[name]
	switch {
	case file != nil && file.matches(info): // unchanged
	case file == nil && len(w.files) >= w.maxFiles:
		return nil, fmt.Errorf("the directory has more than %d files; move processed files out of it", w.maxFiles)
	case len(filetree.EncodeName(filepath.Join(w.cfg.Dir, name))) > maxPathBytes:
		return nil, fmt.Errorf("the absolute path of %.100q is longer than %d bytes; rename the file", name, maxPathBytes)
	default:
		changed := &version{stamp: stampOf(info), firstSeen: time.Now(), initial: w.scans == 1}
		if file != nil {
			changed.warnedFor = file.warnedFor
		}
		file = changed
		w.files[name] = file
		w.history.remove(name)
	}

	file.info = info
	file.lastScan = w.scans
	return file, nil
}

func (w *Watcher) event(name string, v *version) api.EventRequest {
	return api.EventRequest{
		Type:    "file.changed",
		Subject: w.cfg.AgentID,
		Data: eventData{
			Directory: filetree.EncodeName(w.cfg.Dir),
			Path:      filetree.EncodeName(name),
			Size:      v.info.Size(),
			Modified:  v.info.ModTime().UTC().Format(time.RFC3339Nano),
			Initial:   v.initial,
		},
	}
}
