package alerts

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	evaluationInterval = time.Second
	// saveInterval is how long a change may stay unsaved if the next leader can compute it again.
	saveInterval = 30 * time.Second
	// maxSaveBytes limits what the alerts of one namespace write to the log in one evaluation. The
	// remaining alerts are saved first in the next evaluation.
	maxSaveBytes = 128 << 10
)

// Config holds the dependencies of a Service.
type Config struct {
	Machine *fsm.Machine
	Propose leader.ProposeFunc
	// CheckHealth returns the conditions of all namespaces.
	CheckHealth func(context.Context) api.HealthReport
	// NodeStatuses is [health.Checker.NodeStatuses].
	NodeStatuses func() map[string]*health.NodeStatus
	// Send makes one attempt to deliver a message to the alert's channel. It must enforce
	// access.CheckAlert and a timeout, and its error must not contain secrets. The error may have a
	// RetryAfter method, which returns the minimum time.Duration until the next attempt, and an
	// Accepted method, which returns Message.Accepted for that attempt, or nil to keep it.
	Send func(ctx context.Context, alert *model.Alert, m *Message) error
	// BaseURL returns the scheme and host for links to the dashboard. If it is nil, links are relative.
	BaseURL func() string
	// Log and Registerer may be nil.
	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Service evaluates alerts and delivers their messages.
type Service struct {
	cfg                       Config
	delivered, failedAttempts prometheus.Counter
	pending                   prometheus.Gauge
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	if cfg.BaseURL == nil {
		cfg.BaseURL = func() string { return "" }
	}
	cfg.Log = obs.OrDiscard(cfg.Log)
	cfg.Propose = leader.WithRetryExceptDiskFull(cfg.Propose, cfg.Log)

	attempts := metric.CounterVec(cfg.Registerer, "orrery_alert_delivery_attempts_total",
		"Attempts to deliver the messages of alerts, by result.", []string{"result"})
	return &Service{
		cfg:            cfg,
		delivered:      attempts.WithLabelValues("delivered"),
		failedAttempts: attempts.WithLabelValues("failed"),
		pending: metric.Gauge(cfg.Registerer, "orrery_alert_pending_deliveries",
			"Alerts that have an undelivered message. Only the leader reports a nonzero value."),
	}
}

// term is the state of one leadership term. Only the goroutine of Lead uses it.
type term struct {
	*Service
	trackers map[model.Key]*tracker
	// healthCheckedAt is when conditions were last evaluated, or when the term started.
	healthCheckedAt time.Time
	reports         reportHistory
	// sending maps each alert that has an attempt in flight to its channel.
	sending  map[model.Key]string
	finished chan attempt
	senders  sync.WaitGroup
}

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, _ uint64) error {
	t := &term{
		Service:         s,
		healthCheckedAt: time.Now(),
		sending:         map[model.Key]string{},
		finished:        make(chan attempt, maxConcurrentSends),
	}
	defer s.pending.Set(0)
	defer t.senders.Wait()

	ticker := time.NewTicker(evaluationInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case a := <-t.finished:
			t.finishAttempt(ctx, &a)
		case <-ticker.C:
			t.evaluate(ctx)
		}
		t.startAttempts(ctx)
	}
}

// evaluate updates the problems of all alerts, creates the messages that are due and saves the changes.
func (t *term) evaluate(ctx context.Context) {
	trackers := t.loadTrackers()
	if time.Since(t.healthCheckedAt) >= healthInterval {
		t.healthCheckedAt = time.Now()
		t.observeConditions(ctx, trackers)
	}
	err := t.observeEvents(ctx, trackers)
	obs.LogFailure(ctx, t.cfg.Log, err, "failed to read the event feed for alerts")

	pending := 0
	for _, tr := range trackers {
		tr.createMessageIfDue(t.cfg.Machine.Now())
		if tr.state.PendingDelivery() != nil {
			pending++
		}
	}
	t.pending.Set(float64(pending))

	t.save(ctx, trackers)
}

// loadTrackers returns an up-to-date tracker for each stored alert.
func (t *term) loadTrackers() (trackers []*tracker) {
	old := t.trackers
	t.trackers = make(map[model.Key]*tracker, len(old))
	for _, row := range t.cfg.Machine.Alerts() {
		tr := old[row.Key()]
		if tr == nil {
			tr = &tracker{observingSince: time.Now()}
		}
		tr.load(row, access.AlertViewsCluster(t.cfg.Machine, row))
		tr.announceAfterRestore(t.cfg.Machine.Settings().EffectiveSettings().RestoreIndex)
		t.trackers[row.Key()] = tr
		trackers = append(trackers, tr)
	}
	return trackers
}

// save proposes the state of the trackers that need it. It does not need the results: if a row has
// changed, its tracker reloads it, and otherwise the tracker proposes its state again.
func (t *term) save(ctx context.Context, trackers []*tracker) {
	slices.SortStableFunc(trackers, func(a, b *tracker) int { return a.loadedAt.Compare(b.loadedAt) })

	var items []command.Item
	bytesByNamespace := map[string]int{}
	for _, tr := range trackers {
		if namespace := tr.row.Namespace; tr.needsSave() && bytesByNamespace[namespace] < maxSaveBytes {
			advance := &command.AdvanceAlert{
				Name:            tr.row.Name,
				ExpectedVersion: tr.row.Version,
				State:           cloneState(&tr.state),
			}
			items = append(items, command.Item{Namespace: namespace, Command: advance})
			bytesByNamespace[namespace] += advance.Msgsize()
		}
	}
	if len(items) == 0 {
		return
	}

	_, err := t.cfg.Propose(ctx, items...)
	obs.LogFailure(ctx, t.cfg.Log, err, "failed to save the state of alerts", obs.Count(len(items)))
	t.loadTrackers()
}
