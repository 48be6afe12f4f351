package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/model"
)

// declaredLimits indexes the limits that operators have declared.
type declaredLimits struct {
	byExactKey map[model.Key]*model.Limit
	// patternsByPrefix holds the limits whose key is a pattern, by their key without the *.
	patternsByPrefix map[model.Key]*model.Limit
	// hasQueueLimits is set if any limit applies to whole queues, and queueLimitCount counts them.
	hasQueueLimits  bool
	queueLimitCount int
}

func indexLimits(limits []*model.Limit) declaredLimits {
	index := declaredLimits{byExactKey: make(map[model.Key]*model.Limit), patternsByPrefix: make(map[model.Key]*model.Limit)}
	for _, limit := range limits {
		index.set(limit.ID(), limit)
	}
	return index
}

// set replaces the limit with the given key. limit may be nil.
func (d *declaredLimits) set(key model.Key, limit *model.Limit) {
	limits := d.byExactKey
	prefix, isPattern := strings.CutSuffix(string(key), "*")
	if isPattern {
		limits = d.patternsByPrefix
	}

	countBefore := len(limits)
	delete(limits, model.Key(prefix))
	if limit != nil && limit.Declared() {
		limits[model.Key(prefix)] = limit
	}
	if isQueueLimit(key) {
		d.queueLimitCount += len(limits) - countBefore
		d.hasQueueLimits = d.queueLimitCount > 0
	}
}

func isQueueLimit(key model.Key) bool {
	_, name := key.Split()
	_, ok := model.QueueOfLimitKey(name)
	return ok
}

// find returns the declared limit that applies to key, or nil. The longest pattern wins.
func (d *declaredLimits) find(key model.Key) *model.Limit {
	if l := d.byExactKey[key]; l != nil || len(d.patternsByPrefix) == 0 {
		return l
	}
	namespace, name := key.Split()
	for end := len(name); end >= 0; end-- {
		if l := d.patternsByPrefix[model.KeyOf(namespace, name[:end])]; l != nil && l.Matches(name) {
			return l
		}
	}
	return nil
}

// loadLimits reads all declared and paused limits. They also apply to jobs that are already waiting.
func (t *leaderTerm) loadLimits() {
	limits := t.scheduler.machine.Limits()
	t.limiters.declaredLimits = indexLimits(limits)
	t.applyDeclaredLimitsByPrefix("")
	t.limiters.updateTenantWeights("")
	t.matcher.shares.updateWeights()
	t.attempts.updateQueueClaims()
	t.gates.setPausedKeys(limits)
}

// loadLimit reads one limit that has changed, and updates only what depends on it.
func (t *leaderTerm) loadLimit(key model.Key) {
	limit, _ := t.scheduler.machine.Limit(key)
	t.limiters.declaredLimits.set(key, limit)
	_, name := key.Split()
	if prefix, isPattern := strings.CutSuffix(name, "*"); isPattern {
		t.applyDeclaredLimitsByPrefix(prefix)
	} else {
		t.applyDeclaredLimit(key)
	}

	t.limiters.updateTenantWeights(strings.TrimSuffix(name, "*"))
	if isQueueLimit(key) {
		t.matcher.shares.updateWeights()
		t.attempts.updateQueueClaims()
	}
	t.gates.updatePausedKey(key, limit)
}

// applyDeclaredLimitsByPrefix calls applyDeclaredLimit for each key in use whose name has the prefix.
func (t *leaderTerm) applyDeclaredLimitsByPrefix(prefix string) {
	keys := slices.Collect(maps.Keys(t.limiters.semaphores))
	keys = slices.AppendSeq(keys, maps.Keys(t.limiters.rateLimiters))
	for _, key := range keys {
		if _, name := key.Split(); strings.HasPrefix(name, prefix) {
			t.applyDeclaredLimit(key)
		}
	}
}

// applyDeclaredLimit updates the semaphore, the rate limiter and the lock of a key, if they exist.
func (t *leaderTerm) applyDeclaredLimit(key model.Key) {
	li := t.limiters
	var declared model.Limit
	if l := li.declaredLimits.find(key); l != nil {
		declared = *l
	}

	if sem := li.semaphores[key]; sem != nil {
		sem.declaredLimit = declared.Concurrency
		li.queueRecheck(&sem.dispatchBlocker)
	}
	if limiter := li.rateLimiters[key]; limiter != nil {
		limiter.declaredRate = declared.Rate
		limiter.clampNextStartToRate(*cmp.Or(declared.Rate, &limiter.requestedRate))
		li.queueRecheck(&limiter.dispatchBlocker)
	}
	if lock := li.locks[key]; lock != nil { // the limit may no longer be 1
		t.readyGroups.offerBlockedGroups(&lock.dispatchBlocker)
	}
}

// updateTenantWeights applies the declared weights to the tenants whose fairness key has the prefix.
func (li *limiters) updateTenantWeights(prefix string) {
	for key, t := range li.tenants {
		if !strings.HasPrefix(key.fairnessKey, prefix) {
			continue
		}
		if weight := li.tenantWeight(key); weight != t.weight {
			t.addInflight(0, li.clock.now()) // the old weight applies to the time so far
			t.weight = weight
			t.fixHeapPositions()
		}
	}
}
