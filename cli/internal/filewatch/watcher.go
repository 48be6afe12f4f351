package filewatch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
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

// Config configures a [Watcher]. All fields are required.
type Config struct {
	// Dir is the directory to watch, including its subdirectories. Events contain its absolute path.
	Dir string
	// Settle is how long a file must stay unchanged before it is reported.
	Settle time.Duration
	// AgentID is the subject of the events.
	AgentID string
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
	info      fs.FileInfo
	firstSeen time.Time
	lastScan  int  // the number of the last scan that found the file
	initial   bool // the first scan found this version
	reported  bool
}

func (v *version) matches(info fs.FileInfo) bool {
	return os.SameFile(v.info, info) && v.info.Size() == info.Size() && v.info.ModTime().Equal(info.ModTime())
}

// A Watcher reports the changed files in one directory tree. It keeps no queue of events. A file
// stays marked as unreported until the cluster has stored its event.
type Watcher struct {
	cfg      Config
	maxFiles int
	files    map[string]*version
	scans    int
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
		clear(w.files) // a restored file can have the same inode number, size and modification time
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
		isDue := file != nil && !file.reported && time.Since(file.firstSeen) >= w.cfg.Settle
		if isDue && emitErr == nil {
			emitErr = w.cfg.Emit(ctx, w.event(name, file))
			file.reported = emitErr == nil
		}
		return ctx.Err()
	})

	w.evictMissingFiles(unreadable)
	return errors.Join(err, fileErr, emitErr)
}

// evictMissingFiles stops tracking the files that the latest scan did not find. It keeps the files under an
// unreadable path, so that a temporary error does not repeat their events.
func (w *Watcher) evictMissingFiles(unreadable map[string]bool) {
	maps.DeleteFunc(w.files, func(name string, v *version) bool {
		if v.lastScan == w.scans {
			return false
		}
		// Walk up the path until it reaches an unreadable directory or the root.
		for name != "." && !unreadable[name] {
			name = path.Dir(name)
		}
		return !unreadable[name]
	})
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
		file = &version{info: info, firstSeen: time.Now(), initial: w.scans == 1}
		w.files[name] = file
	}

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
