package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/census"
)

// The leader keeps the declarations of its agents in memory, and stores those of the majority. See package census.

const (
	// censusInterval is how soon the census notices that an agent has left, or was cordoned or drained.
	censusInterval = time.Second
	// documentRetention is how long the leader keeps declarations that no agent has. It must exceed
	// wire.DeclarationsResendInterval by the time that an envelope can take.
	documentRetention = 30 * time.Second
	// maxDocumentBytesPerIdentity limits the declarations that the leader keeps for the agents of one identity.
	maxDocumentBytesPerIdentity = 32 << 20
	// upgradeGrace is how long a node may take to apply the first declarations after an upgrade.
	upgradeGrace = 5 * job.Second
)

// declarationState is guarded by leaderTerm.mu.
type declarationState struct {
	wakeup    chan struct{}
	documents map[string]*declarationDocument // by digest
	// documentBytes holds the size of the documents by the identity that sent them first.
	documentBytes map[string]int
	// counted holds the programs that the latest census has included.
	counted map[census.Program]bool
	// awaitingCount holds the welcomes that wait for the next census.
	awaitingCount []func(*deferredEffects)
	problems      []model.DeclarationProblem
	// upgradeGraceEnd is when admission has the declarations of the agents that were connected as the cluster
	// version rose. Older jobs do not fail for a missed ordering key. It is zero if this term has had no such agents.
	upgradeGraceEnd job.Time
}

type declarationDocument struct {
	census.Document
	identity string
	usedAt   time.Duration
	// delayedTasks is nil until missedDelay needs it.
	delayedTasks map[string]job.JSON
}

func newDeclarationState() declarationState {
	return declarationState{wakeup: newWakeChannel(), documents: map[string]*declarationDocument{}, documentBytes: map[string]int{}}
}

// keepDocument stores the declarations in an envelope, if it has any.
func (d *declarationState) keepDocument(env *wire.Envelope, now time.Duration) {
	if env.DeclarationsDigest == "" || env.OpenSessionHello == nil {
		return
	}
	known, text := d.documents[env.DeclarationsDigest], env.OpenSessionHello.Declarations
	if known != nil {
		known.usedAt = now
	}
	if len(text) == 0 || known != nil && known.Problem == "" {
		return
	}

	document := &declarationDocument{identity: env.Identity, usedAt: now}
	if d.documentBytes[env.Identity]+len(text) > maxDocumentBytesPerIdentity {
		document.Problem = fmt.Sprintf("the different declarations of the agents with this identity exceed %d bytes", maxDocumentBytesPerIdentity)
	} else {
		document.Text = text
		d.documentBytes[env.Identity] += len(text)
	}
	d.documents[env.DeclarationsDigest] = document
	chanutil.Notify(d.wakeup)
}

// pruneDocuments deletes the documents that no agent has used for documentRetention.
func (d *declarationState) pruneDocuments(now time.Duration) {
	clear(d.documentBytes)
	for digest, document := range d.documents {
		if now-document.usedAt > documentRetention {
			delete(d.documents, digest)
		} else {
			d.documentBytes[document.identity] += len(document.Text)
		}
	}
}

// requestCount starts a census without waiting for censusInterval, if the program of a new session is new too.
func (d *declarationState) requestCount(p census.Program) {
	if !d.counted[p] {
		chanutil.Notify(d.wakeup)
	}
}

// afterCount calls welcome once an agent's declarations have been counted. A job that is submitted after
// its task's first agent is ready therefore has the task's options. An agent with attempts does not wait, because
// its lease could expire while the leader stores the declarations of other agents.
func (d *declarationState) afterCount(a *agent, fx *deferredEffects, welcome func(*deferredEffects)) {
	if a.program.Digest == "" || d.counted[a.program] || len(a.attempts) > 0 {
		welcome(fx)
		return
	}
	d.awaitingCount = append(d.awaitingCount, welcome)
	chanutil.Notify(d.wakeup)
}

// trackUpgrade updates upgradeGraceEnd after a census, or after one that the cluster version did not allow.
func (d *declarationState) trackUpgrade(isSupported bool, now job.Time) {
	const pending = job.Time(math.MaxInt64)
	switch {
	case !isSupported && len(d.documents) > 0:
		d.upgradeGraceEnd = pending
	case isSupported && d.upgradeGraceEnd == pending:
		d.upgradeGraceEnd = now.Add(upgradeGrace)
	}
}

// declarationsLoop keeps the stored declarations up to date.
func (t *leaderTerm) declarationsLoop(ctx context.Context) {
	ticker := time.NewTicker(censusInterval)
	defer ticker.Stop()
	storesResources := t.scheduler.cfg.Machine.SchemaVersion() >= gate.Resources
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-t.declarations.wakeup:
		}

		t.mu.Lock()
		fleet := t.surveyFleet()
		welcomes := t.declarations.awaitingCount
		t.declarations.awaitingCount = nil
		t.mu.Unlock()

		var result census.Result
		machine := t.scheduler.cfg.Machine
		isSupported := machine.SchemaVersion() >= gate.Declarations
		if isSupported {
			result = t.census.Count(fleet, machine.Now())
			t.storeDeclarations(ctx, result.Changes)
		}

		now := machine.Now()
		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
			t.declarations.trackUpgrade(isSupported, now)
			if !storesResources && machine.SchemaVersion() >= gate.Resources {
				storesResources = true
				t.storeAgentResources(fx)
			}
			t.declarations.problems = result.Problems
			t.declarations.counted = fleet.Programs()
			for _, welcome := range welcomes {
				welcome(fx)
			}
		})
		if result.Pause > 0 && !ctxutil.Sleep(ctx, result.Pause) {
			return
		}
	}
}

// surveyFleet returns the agents that count, and deletes the documents that no agent has used for a while.
func (t *leaderTerm) surveyFleet() *census.Fleet {
	fleet, now := new(census.Fleet), t.clock.now()
	for _, a := range t.agents.byKey {
		document := t.declarations.documents[a.program.Digest]
		if document != nil {
			document.usedAt = now
		}

		row := &a.registration
		switch {
		case a.leaseExpired, a.byeReceived, row.Status == job.AgentDraining, row.Cordoned != nil:
		case t.agents.unannouncedRows[a.key] != nil:
			fleet.Incomplete = true
		case a.program == census.Program{}: // the leader knows only of its attempts
		case a.program.Digest == "":
			fleet.Add(row, a.program, nil)
		case document == nil: // it is in the announcement of another session
			fleet.Incomplete = fleet.Incomplete || time.Since(a.connectedAt) < documentRetention
		default:
			fleet.Add(row, a.program, &document.Document)
		}
	}

	t.declarations.pruneDocuments(now)
	return fleet
}

// storeDeclarations proposes changes. A later census repeats those that fail.
func (t *leaderTerm) storeDeclarations(ctx context.Context, changes []command.Item) {
	var failure error
	for _, item := range changes {
		results, err := t.scheduler.cfg.Propose(ctx, item)
		if err == nil && results[0].Err != nil {
			err = results[0].Err
		}
		failure = cmp.Or(failure, err)
	}
	if failure != nil && ctx.Err() == nil {
		t.log.WarnContext(ctx, "cannot store the options that agents declare", obs.Err(failure))
	}
}

// DeclarationProblems returns the tasks whose agents disagree or declare invalid options. The result is nil on a follower.
func (s *Scheduler) DeclarationProblems() []model.DeclarationProblem {
	t := s.loadedTerm()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.declarations.problems
}
