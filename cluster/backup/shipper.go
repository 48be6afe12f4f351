package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// shipInterval is the time between uploads. A change should reach the store within ten seconds, and
	// this interval leaves time for an election and for the upload itself.
	shipInterval = 3 * time.Second
	// probeInterval is how often an idle leader checks that its timeline head and its base still exist.
	probeInterval = 15 * time.Second
	// storeHeadInterval is how often a routine change of the head is stored. A restore notices missing
	// segments only up to the last stored head, so this limits the changes that can be lost unnoticed.
	storeHeadInterval = time.Minute
	// damageNotice is how long damage is reported. A new base does not bring back the lost history.
	damageNotice = time.Hour
	// flushTimeout limits the last upload before a shutdown.
	flushTimeout = 3 * time.Second
)

// Machine is the part of *fsm.Machine that a Shipper uses.
type Machine interface {
	AppliedPosition() (index, term uint64)
	ClusterID() string
	Settings() *model.SettingsRow
	Now() job.Time
	MayHaveDiverged() bool
}

// ShipperConfig configures a continuous backup. Only EncryptTo, Interval, KeepCount, Log and
// Registerer are optional.
type ShipperConfig struct {
	Store objectstore.Store
	// Location names the store in messages.
	Location string
	// EncryptTo lists the age public keys that segments are encrypted to.
	EncryptTo []string
	Machine   Machine
	// BranchIndex returns the value for archive.Origin.BranchIndex.
	BranchIndex func() uint64
	// UsedLocation reports whether any leader of this cluster has had a backup at Location.
	UsedLocation func() bool
	// UnmountedVolume returns the mount point of a directory's file system if it is not mounted, or else "".
	UnmountedVolume func(dir string) string
	// IsLocalDisk reports whether a directory would be lost with this node.
	IsLocalDisk func(dir string) bool
	// ConfirmLeadership is cluster.Node.ConfirmLeadership.
	ConfirmLeadership func(ctx context.Context, term uint64) error
	// ReadLog is cluster.Node.ReadLog.
	ReadLog func(first, last uint64, maxBytes int) ([]fsm.Entry, error)
	// WriteBackup writes a compressed backup that is encrypted to the same keys.
	WriteBackup func(ctx context.Context, path string, madeAt time.Time) (backupfile.Info, error)
	// ScratchDir holds a base until it is uploaded. DiskReserve returns that disk's reserve in bytes.
	ScratchDir  string
	DiskReserve func() int64
	// Interval is the time between bases, or 24h if it is not positive. The last KeepCount
	// intervals (default 3) stay restorable.
	Interval   time.Duration
	KeepCount  int
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Shipper maintains the continuous backup while its node is the leader. It is safe for concurrent use.
type Shipper struct {
	cfg        ShipperConfig
	recipients backupfile.Recipients
	keysHash   string // empty without encryption
	// logStore and baseStore both wrap cfg.Store. They are separate so that a slow request for a base
	// does not delay the log, or the reverse.
	logStore, baseStore guardedStore
	failures            prometheus.Counter
	term                atomic.Pointer[term] // nil on a follower
	// lastTimeline is the timeline that this process last wrote to. Only runLog uses it.
	lastTimeline string
}

// term is the state of one leadership term. A restore ends the term before it changes anything, and
// the next term starts only when the restore is committed, so a term sees only committed state.
type term struct {
	*Shipper
	number             uint64
	wakeLog, wakeBases chan struct{}
	// offeredIndex is the highest index that runLog has tried to upload. Anything beyond it is from
	// another writer.
	offeredIndex uint64
	// Only runBases uses inventory and equalSegments.
	inventory     inventory
	equalSegments map[archive.Object]bool // the cache for compareTimeline

	mu       sync.Mutex
	progress progress
}

// progress is what a term knows about the store.
type progress struct {
	timeline string
	// head is the end of the timeline. storedHead is the head that was stored at headStoredAt.
	head, storedHead archive.Head
	headStoredAt     time.Time
	// disowned is set if an audit finds that the timeline is no longer this term's. runLog then claims one again.
	disowned bool
	// syncsRequested and syncsDone count the calls of syncLog.
	syncsRequested, syncsDone uint64
	// shipped is the last log index that needs no upload. It was the applied index at shippedAt.
	shipped   uint64
	shippedAt time.Time
	// base is the newest base from which the log reaches the head, or zero if none is known.
	base archive.Object
	// safeAt is the time up to which all changes are known to be restorable. Status measures the lag
	// from it. It starts at the beginning of the term, and follows shippedAt while there is a base.
	safeAt          time.Time
	logErr, baseErr error
	// damage is the latest loss of an object. It is stored with the next head.
	damage archive.Damage
	// onLocalDisk is the result of IsLocalDisk when the timeline was last claimed.
	onLocalDisk bool
}

func (p progress) syncPending() bool { return p.syncsDone < p.syncsRequested }

// restorable reports whether a base is known from which the log reaches the head.
func (p progress) restorable() bool { return p.base.Last >= max(p.head.MinBaseIndex, 1) }

// NewShipper returns a Shipper, which is idle until Lead is called. It fails if a key is invalid.
func NewShipper(cfg ShipperConfig) (*Shipper, error) {
	recipients, err := backupfile.ParseRecipients(cfg.EncryptTo)
	if err != nil {
		return nil, err
	}

	cfg.Interval = cmp.Or(max(cfg.Interval, 0), defaultInterval)
	cfg.KeepCount = cmp.Or(cfg.KeepCount, defaultKeepCount)
	cfg.Log = obs.OrDiscard(cfg.Log).With(obs.Path(cfg.Location))

	uploaded := metric.Counter(cfg.Registerer, "orrery_cluster_backup_uploaded_bytes_total",
		"Bytes that this node has uploaded to the continuous backup.")
	s := &Shipper{
		cfg:        cfg,
		recipients: recipients,
		logStore:   newGuardedStore(cfg.Store, uploaded),
		baseStore:  newGuardedStore(cfg.Store, uploaded),
		failures: metric.Counter(cfg.Registerer, "orrery_cluster_backup_errors_total",
			"Failed attempts to update the continuous backup, and checks that found lost or damaged objects."),
	}
	if len(recipients) > 0 {
		sortedKeys := slices.Sorted(slices.Values(cfg.EncryptTo))
		s.keysHash = fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, sortedKeys)))
	}

	metric.GaugeFunc(cfg.Registerer, "orrery_cluster_backup_lag_seconds",
		"How long changes have been waiting for the continuous backup. Zero on a follower.",
		func() float64 { return s.Status().Lag.Duration().Seconds() })
	return s, nil
}

// Lead uploads until ctx ends, and then returns nil without waiting for the store. It retries
// after every error.
func (s *Shipper) Lead(ctx context.Context, number uint64) error {
	t := &term{
		Shipper:       s,
		number:        number,
		wakeLog:       make(chan struct{}, 1),
		wakeBases:     make(chan struct{}, 1),
		equalSegments: map[archive.Object]bool{},
		progress:      progress{safeAt: time.Now()},
	}
	s.term.Store(t)
	defer s.term.Store(nil)

	var wg sync.WaitGroup
	wg.Go(func() { t.runBases(ctx) })
	t.runLog(ctx)
	wg.Wait()
	return nil
}

// Flush uploads the entries that have been applied so far, and waits for at most three seconds. It
// does nothing on a follower, or if uploads are already failing.
func (s *Shipper) Flush(ctx context.Context) {
	t := s.term.Load()
	if t == nil || t.current().logErr != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	applied := s.appliedIndex()
	t.syncLog(ctx)
	done := func() bool { return s.Status().Index >= applied || s.term.Load() != t }
	if !ctxutil.Poll(ctx, 10*time.Millisecond, done) {
		s.cfg.Log.WarnContext(ctx, "the continuous backup lacks the latest changes; the next leader will upload them")
	}
}

// Status returns the current status without accessing the store.
func (s *Shipper) Status() *api.BackupStatus {
	status := &api.BackupStatus{Location: s.cfg.Location}
	t := s.term.Load()
	if t == nil {
		return status
	}

	state := t.current()
	if state.restorable() {
		status.Index = state.shipped
	}
	if status.Index < s.appliedIndex() {
		status.Lag = max(job.DurationOf(time.Since(state.safeAt).Round(time.Second)), job.Second)
	}
	if err := cmp.Or(state.logErr, state.baseErr); err != nil {
		status.Error = err.Error()
	}
	return status
}

// Damage describes the loss of an object that any leader noticed in the last hour, or returns "".
func (s *Shipper) Damage() string {
	t := s.term.Load()
	if t == nil {
		return ""
	}

	age := s.cfg.Machine.Now().Sub(t.current().damage.NoticedAt).Duration().Abs()
	if age > damageNotice {
		return ""
	}
	return t.current().damage.Message
}

// OnLocalDisk reports whether this node leads and writes the backup to its own disk. It does not access the store.
func (s *Shipper) OnLocalDisk() bool {
	t := s.term.Load()
	return t != nil && t.current().onLocalDisk
}

func (s *Shipper) appliedIndex() uint64 {
	index, _ := s.cfg.Machine.AppliedPosition()
	return index
}

func (t *term) current() progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.progress
}

// update changes the term's progress under the lock, and advances safeAt if the change allows it.
func (t *term) update(change func(*progress)) {
	t.mu.Lock()
	defer t.mu.Unlock()

	p := &t.progress
	change(p)
	if p.restorable() && p.shippedAt.After(p.safeAt) {
		p.safeAt = p.shippedAt
	}
}

// report stores an attempt's result in a field of t.progress, and logs when failures start or end.
func (t *term) report(ctx context.Context, field *error, err error) {
	if ctx.Err() != nil {
		return
	}

	var previous error
	t.update(func(*progress) {
		previous = *field
		*field = err
	})

	if err != nil {
		t.failures.Inc()
	}
	switch {
	case err != nil && previous == nil:
		t.cfg.Log.WarnContext(ctx, "cannot update the continuous backup; retrying", obs.Err(err))
	case err == nil && previous != nil:
		t.cfg.Log.InfoContext(ctx, "the continuous backup has resumed")
	}
}

// wait waits for a wakeup or a delay, and reports whether ctx is still active.
func wait(ctx context.Context, wake <-chan struct{}, delay time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(delay):
	}
	return ctx.Err() == nil
}
