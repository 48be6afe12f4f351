package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
)

// Nothing in raft slows a leader down: at saturation a follower that is a little slower
// falls behind without end, needs a snapshot when the log no longer reaches back to it,
// and falls behind again while it is sent. So the leader takes no new jobs while a
// living server is too far behind, until it has caught up. Everything else goes on:
// what was accepted is dispatched, finished and cancelled. That is for a server that
// needs a moment: one that was told to stop, stands still, or is too slow for good holds
// nobody up.

// errOverloaded refuses new jobs.
var errOverloaded = job.Errorf(job.Overloaded, "overloaded", "the cluster takes no new jobs until all its nodes have caught up").
	WithHint("try again in a second")

// errBacklog replaces errOverloaded when the cause is the leader's own queue.
var errBacklog = job.Errorf(job.Overloaded, "overloaded", "the leader is rejecting new jobs because writes are waiting too long in its queue").
	WithHint("try again in a second; if this persists, check the leader's CPU and the disk latency of all nodes")

// errNoMemory refuses what would take more memory.
var errNoMemory = job.Errorf(job.Overloaded, "memory_full", "the leader has no memory left for new jobs at the moment").
	WithHint("try again in a second; --memory is how much it may have")

// errCrowded refuses one more row that would stay in memory.
var errCrowded = job.Errorf(job.TooLarge, "resident_memory_full", "schedules, workflows, job types, queues, running bulk edits and agents have used their share of the node's memory").
	WithHint("delete unused schedules, job types and agent labels, use fewer distinct queues, or raise --memory on all nodes")

const (
	// watchEvery is how often the leader looks at the others.
	watchEvery = 250 * time.Millisecond
	// trend is over how many looks a lag must shrink to be left alone.
	trend = 4
	// leastBytes and leastEntries are how far behind a server may always be.
	leastBytes, leastEntries = 1 << 20, 256
	// stillFor is after how long without any progress a server is left alone that is
	// behind: it is stuck, and may stay so.
	stillFor = membership.LivenessTimeout
	// holdFor is for how long new jobs are refused at most for the sake of one server. If
	// that was not enough it is left behind, gets a copy of the database when it needs
	// one, and counts again when it has caught up.
	holdFor = 10 * time.Second
	// queueTime is how long commands may wait for the proposer, queueCalm after how
	// much less new ones are taken again.
	queueTime, queueCalm = 2 * time.Second, 500 * time.Millisecond
	// sampled is how many looks are remembered; older entries count as if they were of
	// the oldest.
	sampled = 2400
)

// admission decides whether new jobs are taken. Its own goroutine uses it; closed may
// be read by anybody.
type admission struct {
	shared
	closed atomic.Bool
	// backlog is set if closed is due to the leader's own queue.
	backlog atomic.Bool
	// diskLevels holds the cluster's disk.Level for each level that the leader itself may have, so
	// that a change of the leader's level takes effect immediately.
	diskLevels [disk.Full + 1]atomic.Int32
	// cleanupBytes is the part of cleanupAllowance that has been used at each disk level.
	cleanupBytes [disk.Full + 1]atomic.Int64
	writes       unmeasuredWrites

	samples []sample         // oldest first
	paces   map[string]*pace // of each server
	why     string
	left    []string // who is left behind since the newest look
}

// sample is the leader's log at one moment.
type sample struct {
	at     time.Time
	index  uint64 // of the newest entry
	bytes  int64  // of all entries that were written since the start
	queued uint64 // commands that ever came into the proposer's queue

	finished int64 // unmeasuredWrites.finished
}

// lag is how far a server is behind, as a share of the high watermark.
type lag float64

// limits are the high watermarks; low ones are half of them.
type limits struct {
	entries, bytes float64
	grace          time.Duration // in which a server that is catching up must have done so
}

func newAdmission(part shared) *admission {
	a := &admission{shared: part, paces: map[string]*pace{}}
	a.reset(disk.Unlimited)
	return a
}

// reset discards the state of a term of leadership. Room is that of this node's disk.
func (a *admission) reset(room disk.Allowance) {
	a.writes.room.Store(&room) // until the followers' reports are known
	a.writes.measured.Store(a.writes.finished.Load())
	a.closed.Store(false)
	for own := range disk.Full + 1 {
		a.diskLevels[own].Store(int32(own)) // until the followers' levels are known
		a.cleanupBytes[own].Store(0)
	}
	a.samples, a.why = nil, ""
	clear(a.paces)
}

// add takes note of the leader's log.
func (a *admission) add(s sample) {
	if len(a.samples) == sampled {
		copy(a.samples, a.samples[1:])
		a.samples = a.samples[:sampled-1]
	}
	a.samples = append(a.samples, s)
}

// when returns the log as it was at a moment.
func (a *admission) when(t time.Time) sample {
	for i := len(a.samples) - 1; i > 0; i-- {
		if !a.samples[i-1].at.After(t) {
			return between(a.samples[i-1], a.samples[i], float64(t.Sub(a.samples[i-1].at))/float64(a.samples[i].at.Sub(a.samples[i-1].at)))
		}
	}
	return a.samples[0]
}

// upTo returns the log as it was when it ended with an entry.
func (a *admission) upTo(index uint64) sample {
	for i := len(a.samples) - 1; i > 0; i-- {
		if x, y := a.samples[i-1], a.samples[i]; x.index <= index {
			if y.index <= x.index {
				return y
			}
			return between(x, y, float64(index-x.index)/float64(y.index-x.index))
		}
	}
	return a.samples[0]
}

// between is the log after a share of the way from one sample to the next.
func between(x, y sample, share float64) sample {
	share = min(max(share, 0), 1)
	return sample{
		index: x.index + uint64(share*float64(y.index-x.index)),
		bytes: x.bytes + int64(share*float64(y.bytes-x.bytes)),
	}
}

// behind is how far a server was behind when it was heard of.
func (a *admission) behind(f *membership.Follower, l limits) lag {
	then := a.when(f.LastContact)
	if f.Report.Applied >= then.index {
		return 0
	}
	entries, size := float64(then.index-f.Report.Applied), float64(then.bytes-a.upTo(f.Report.Applied).bytes)
	return lag(max(entries/l.entries, size/l.bytes))
}

// look decides anew. now is the newest sample, waits what waits in the queue.
func (a *admission) look(now sample, waits uint64, others []membership.Follower, l limits) {
	a.add(now)
	a.left = a.left[:0]
	why := a.slowServer(now.at, others, l)
	backlog := why == "" && a.queueStands(now, waits)
	a.backlog.Store(backlog)
	if backlog {
		why = "commands wait too long for the log of this node"
	}
	a.why = why
	a.closed.Store(why != "")
}

// slowServer says which server is too far behind, "" for none.
func (a *admission) slowServer(now time.Time, others []membership.Follower, l limits) (why string) {
	for id := range a.paces {
		if !contains(others, id) {
			delete(a.paces, id)
		}
	}
	for i := range others {
		f := &others[i]
		if !f.Alive || f.LastContact.IsZero() || f.Report.Installing != nil || f.Report.Stopping {
			// Whoever receives a copy keeps its part of the log, and whoever is dead or
			// about to go must not hold up the others.
			delete(a.paces, f.ID)
			continue
		}
		p := a.paces[f.ID]
		if p == nil {
			p = &pace{moved: now}
			a.paces[f.ID] = p
		}
		if p.holds(now, f.Report.Applied, a.behind(f, l), a.closed.Load(), l.grace) {
			why = "node " + f.ID + " can't follow"
		} else if p.left && !p.logged {
			p.logged = true
			a.left = append(a.left, f.ID)
		}
	}
	return why
}

// pace is how a server follows.
type pace struct {
	lags    []lag // the newest last
	applied uint64
	moved   time.Time // when applied changed last, or it had nothing to apply
	held    time.Time // since when new jobs are refused for its sake; zero: they are not
	left    bool      // they were, for long enough; it must catch up by itself
	logged  bool      // that it is left behind
}

// holds reports whether new jobs are to wait for the server, which is so far behind.
func (p *pace) holds(now time.Time, applied uint64, behind lag, closed bool, grace time.Duration) bool {
	p.lags = append(p.lags, behind)
	if len(p.lags) > trend+1 {
		p.lags = p.lags[1:]
	}
	if applied != p.applied || behind == 0 {
		p.applied, p.moved = applied, now
	}
	high := lag(1)
	if closed || p.left {
		high = 0.5
	}
	switch {
	case behind <= high:
		p.held, p.left, p.logged = time.Time{}, false, false
		return false
	case p.left:
		return false
	case now.Sub(p.moved) >= stillFor, !closed && recovering(p.lags, grace):
		p.held = time.Time{}
		return false
	case p.held.IsZero():
		p.held = now
	}
	p.left = now.Sub(p.held) >= holdFor
	return !p.left
}

func contains(others []membership.Follower, id string) bool {
	for i := range others {
		if others[i].ID == id {
			return true
		}
	}
	return false
}

// recovering reports whether a lag shrinks so fast that it is gone in half of grace.
func recovering(past []lag, grace time.Duration) bool {
	if len(past) <= trend {
		return true // a moment more
	}
	now := past[len(past)-1]
	return past[0]-now >= now*lag(float64(trend*watchEvery)/float64(grace/2))
}

// queueStands reports whether what came into the queue some time ago still waits.
func (a *admission) queueStands(now sample, waits uint64) bool {
	ago := queueTime
	if a.closed.Load() {
		ago = queueCalm
	}
	i := len(a.samples) - 1 - int(ago/watchEvery)
	return i >= 0 && waits > 0 && now.queued-waits < a.samples[i].queued
}

// limits are the watermarks for the log as it is: half of what it keeps for a follower
// after a marker.
func (a *admission) limits(s sample, first sample) limits {
	average := int64(1)
	if s.index > first.index {
		average = max((s.bytes-first.bytes)/int64(s.index-first.index), 1) //nolint:gosec // positive
	}
	keeps := min(float64(a.cfg.TrailingLogs), float64(a.cfg.SnapshotThreshold/2/average))
	return limits{
		entries: max(keeps/2, leastEntries),
		bytes:   max(float64(a.cfg.SnapshotThreshold)/4, leastBytes),
		grace:   a.cfg.PinGrace,
	}
}

// watchFollowers takes new jobs or refuses them, as long as this node leads, until ctx
// ends.
func (a *admission) watchFollowers(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	a.writes.room.Store(new(a.cfg.DiskAllowance()))
	for {
		select {
		case <-ctx.Done():
			a.reset(a.cfg.DiskAllowance())
			return
		case <-tick.C:
		}
		if a.node.term.Load() == 0 {
			a.reset(a.cfg.DiskAllowance())
			continue
		}
		before := a.why
		now := sample{at: time.Now(), index: a.node.applier.LastCommand(), bytes: a.node.store.TotalBytesWritten(), finished: a.writes.finished.Load()}
		var waits uint64
		now.queued, waits = a.node.proposer.QueueStats()
		first := now
		if len(a.samples) > 0 {
			first = a.samples[0]
		}
		followers := a.node.members.Followers()
		for own := range disk.Full + 1 {
			a.diskLevels[own].Store(int32(quorumDiskLevel(own, followers)))
		}
		a.writes.room.Store(new(quorumRoom(a.cfg.DiskAllowance(), followers)))
		if i := len(a.samples) - int(measureDelay/watchEvery); i >= 0 {
			a.writes.measured.Store(a.samples[i].finished)
		}
		for level := a.node.DiskLevel() + 1; level <= disk.Full; level++ {
			a.cleanupBytes[level].Store(0)
		}
		a.look(now, waits, followers, a.limits(now, first))
		for _, id := range a.left {
			a.log.WarnContext(ctx, "a node is too slow for this cluster and is left behind until it has caught up", obs.Member(id), obs.Took(holdFor))
		}
		switch {
		case a.why != "" && before == "":
			a.metrics.throttled.Set(1)
			a.log.WarnContext(ctx, "rejecting new jobs because the cluster is overloaded", obs.Reason(a.why))
		case a.why == "" && before != "":
			a.metrics.throttled.Set(0)
			a.log.InfoContext(ctx, "new jobs are taken again", slog.Int64("refused", a.metrics.turnedAway.Swap(0)))
		}
	}
}

// screen refuses commands by what they are, before they are in the log. The zero one
// refuses none.
type screen struct {
	full *job.Error // refuses what creates something; nil when there is room
	// crowded knows what adds to the rows that stay in memory, which have taken their
	// part of it; nil when there is room.
	crowded Machine
	// triggers is set if the commands include a workflow with event triggers.
	triggers Machine
	// schema is the version that the cluster has; zero when it is the newest.
	schema int
	// diskFull is set while only allow-listed commands are accepted. It looks up operations.
	diskFull Machine
	// cleanupBytes is set while disk space is low; see chargeCleanup.
	cleanupBytes *atomic.Int64
	// diskLow is set while clients may attach only small payloads to existing jobs and runs.
	diskLow bool
	// service is true for commands that a leader service generated.
	service bool
}

// screen returns the current restrictions for a call of the given size in bytes. Unmeasured is the
// size of all admitted commands that the disk level does not include yet, including this call.
func (a *admission) screen(service bool, size, unmeasured int64) (s screen) {
	room := a.writes.room.Load()
	switch level := a.node.DiskLevel(); {
	case a.node.term.Load() == 0:
		return s // another node decides
	case level == disk.Full, service && unmeasured > room.Writes:
		s.full, s.diskFull, s.cleanupBytes = command.ErrDiskFull, a.cfg.Machine, &a.cleanupBytes[disk.Full]
	case level != disk.OK:
		s.full, s.diskLow, s.cleanupBytes = errDiskLow, true, &a.cleanupBytes[level]
	case size > room.NewWork:
		s.full, s.diskLow = errDiskTooSmall, true
	case unmeasured > room.NewWork:
		s.full, s.diskLow = errDiskBurst, true
	case a.cfg.MemoryFull():
		s.full = errNoMemory
	case a.closed.Load() && a.backlog.Load():
		s.full = errBacklog
	case a.closed.Load():
		s.full = errOverloaded
	}
	if a.cfg.Machine.Crowded() {
		s.crowded = a.cfg.Machine
	}
	if have := a.cfg.Machine.SchemaVersion(); have < a.cfg.newest {
		s.schema = have
	}
	return s
}

// refusal returns the error that rejects the item, or nil if it may be proposed.
func (s screen) refusal(it *command.Item) *job.Error {
	if it.Command == nil {
		return nil // the proposer refuses it
	}
	if s.triggers != nil {
		if err := s.triggers.CheckTriggers(it); err != nil {
			return err
		}
	}
	switch k := it.Command.Kind(); {
	case s.schema != 0 && command.Since(it.Command) > s.schema:
		return command.ErrTooNew(k)
	case s.crowded != nil && s.crowded.Stays(it):
		return errCrowded
	case s.cleanupBytes != nil && command.ConfiguresCleanup(it.Command) && (s.diskFull != nil || k.Creates()):
		return s.chargeCleanup(it.Command)
	case s.diskFull != nil && !s.allowedWhenFull(it):
		return s.full
	case s.full != nil && k.Creates():
		return s.full
	case s.diskLow && attachedPayload(it.Command) > maxPayloadOnLowDisk:
		return s.full
	}
	return nil
}

func hasEventTriggers(it command.Item) bool {
	c, ok := it.Command.(*command.SetWorkflow)
	return ok && c.TriggerBytes > 0
}

// admit returns the items that may be proposed now, and their size in bytes, which the caller must
// pass to a.writes.finish when the proposal has returned. If admit rejects some of the items, fill
// inserts the rejections among the results of the others. An error rejects all of them. Service is
// true if a leader service generated the items.
func (a *admission) admit(service bool, items []command.Item) (pass []command.Item, size int64, fill func([]command.Result) []command.Result, err error) {
	size = a.writeSize(items)
	pass, fill, err = a.filter(a.screen(service, size, a.writes.add(size)), service, items)
	if len(pass) < len(items) {
		rejected := size - a.writeSize(pass)
		a.writes.cancel(rejected)
		size -= rejected
	}
	return pass, size, fill, err
}

// filter applies the restrictions s to items. See admit for the results.
func (a *admission) filter(s screen, service bool, items []command.Item) (pass []command.Item, fill func([]command.Result) []command.Result, err error) {
	if a.node.term.Load() != 0 && slices.ContainsFunc(items, hasEventTriggers) {
		s.triggers = a.cfg.Machine
	}
	if s == (screen{}) {
		return items, nil, nil
	}
	s.service = service
	refusals := make([]*job.Error, len(items))
	refused, full := 0, 0
	for i := range items {
		if refusals[i] = s.refusal(&items[i]); refusals[i] == nil {
			continue
		}
		refused++
		if refusals[i] == s.full {
			full++
		}
	}
	if refused == 0 {
		return items, nil, nil
	}
	a.metrics.turnAway(full)
	if refused == len(items) {
		return nil, nil, refusals[0]
	}
	for i := range items {
		if refusals[i] == nil {
			pass = append(pass, items[i])
		}
	}
	return pass, func(results []command.Result) []command.Result {
		all := make([]command.Result, len(items))
		for i := range items {
			if refusals[i] != nil {
				all[i].Err = refusals[i]
			} else {
				all[i], results = results[0], results[1:]
			}
		}
		return all
	}, nil
}
