package workflow

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

// The values of the "offline" option.
const (
	failOffline = "fail"
	skipOffline = "skip"
	waitOffline = "wait"
)

// maxBatchSizes limits the length of the "batch" list.
const maxBatchSizes = 100

// rolloutOptions holds the evaluated options of an "agents" field, except "match" and "between".
type rolloutOptions struct {
	target, tolerate, tolerateUnreachable countOrPercent
	batch                                 []countOrPercent
	spread, lock, offline                 string
	pauseOverBudget                       bool
	unreachableAfter                      job.Duration
}

var rolloutOptionNames = []string{
	"target", "batch", "spread", "offline", "unreachable_after", "tolerate", "tolerate_unreachable", "on_budget_exceeded", "lock",
}

// optionTemplate is one of rolloutOptionNames with its value.
type optionTemplate struct {
	name  string
	value *template
}

var allAgents = countOrPercent{percent: 100}

func defaultRolloutOptions() *rolloutOptions {
	return &rolloutOptions{
		target:           allAgents,
		batch:            []countOrPercent{allAgents},
		offline:          failOffline,
		unreachableAfter: 5 * job.Minute,
	}
}

// set validates and stores one option. It returns a problem that completes a sentence about the
// option, or "".
func (o *rolloutOptions) set(name string, value job.JSON) (problem string) {
	text, isString := decodeJSONString(value)
	switch name {
	case "target":
		o.target, problem = parseAgentCount(value, false)
	case "tolerate":
		o.tolerate, problem = parseAgentCount(value, true)
	case "tolerate_unreachable":
		o.tolerateUnreachable, problem = parseAgentCount(value, true)
	case "batch":
		o.batch, problem = parseBatchSizes(value)
	case "spread":
		o.spread = text
		if !isString {
			return "must be the name of a label, such as zone"
		}
	case "lock":
		o.lock = text
		problem = job.ValidateName(text)
	case "offline":
		o.offline = text
		if text != failOffline && text != skipOffline && text != waitOffline {
			return "must be fail, skip or wait"
		}
	case "on_budget_exceeded":
		o.pauseOverBudget = text == "pause"
		if text != "fail" && text != "pause" {
			return `must be fail or pause; to roll back, use fail and set the workflow's "on_failure" to compensate`
		}
	case "unreachable_after":
		var err error
		o.unreachableAfter, err = job.ParseDuration(text)
		if err != nil || o.unreachableAfter <= 0 {
			return "must be a positive duration, such as 5m"
		}
	}
	return problem
}

func parseAgentCount(value job.JSON, mayBeZero bool) (countOrPercent, string) {
	text, isString := decodeJSONString(value)
	if !isString {
		text = string(value)
	}

	count, ok := parseCountOrPercent(text)
	switch {
	case !ok:
		return count, "must be a count or a percentage, such as 3 or 5%"
	case count == countOrPercent{} && !mayBeZero:
		return count, `must be greater than zero; to turn the step off, use "if"`
	}
	return count, ""
}

func parseBatchSizes(value job.JSON) (sizes []countOrPercent, problem string) {
	if jsonscan.Kind(value) != '[' {
		value = slices.Concat([]byte("["), value, []byte("]"))
	}
	if n := indexJSONArray(value).length(); n == 0 || n > maxBatchSizes {
		return nil, fmt.Sprintf("must be a size or a list of 1 to %d sizes, such as [1, 10%%, 50%%]", maxBatchSizes)
	}

	for _, element := range jsonscan.Elements(value) {
		size, problem := parseAgentCount(element, false)
		if problem != "" {
			return nil, problem
		}
		sizes = append(sizes, size)
	}
	return sizes, ""
}

func parseCountOrPercent(text string) (countOrPercent, bool) {
	if before, ok := strings.CutSuffix(text, "%"); ok {
		percent, err := strconv.ParseFloat(before, 64)
		return countOrPercent{percent: percent}, err == nil && percent >= 0 && percent <= 100
	}
	count, err := strconv.ParseInt(text, 10, 64)
	return countOrPercent{count: count}, err == nil && count >= 0
}

// checkForStep returns a sentence if s cannot have these options, or "".
func (o *rolloutOptions) checkForStep(s *step) string {
	if s.inFinally && (o.offline == waitOffline || o.pauseOverBudget) {
		return "a step in finally cannot use offline: wait or on_budget_exceeded: pause, because it cannot be cancelled"
	}
	return ""
}

// checkEffect returns a sentence if the other options leave one without any effect, or "". It assumes nothing
// about the options that are named in computed.
func (o *rolloutOptions) checkEffect(hasGate bool, computed []string) string {
	oneBatch := len(o.batch) > 0 && o.batch[0] == allAgents && !slices.Contains(computed, "batch")
	noSample := o.target == allAgents && !slices.Contains(computed, "target")
	switch {
	case hasGate && oneBatch:
		return `"between" has no effect, because all targets are in one batch; set "batch", such as [1, 100%]`
	case o.spread != "" && oneBatch && noSample:
		return `"spread" has no effect, because all agents are in one batch; set "batch" or "target"`
	case o.tolerateUnreachable != countOrPercent{} && o.offline != failOffline:
		return `"tolerate_unreachable" has no effect when "offline" is ` + o.offline + "; remove one of them"
	}
	return ""
}

// readAgents parses the "agents" field of the step n into s.loop.
func (p *parser) readAgents(s *step, n, agents *yaml.Node, path string) {
	loop, site := s.loop, exprContext{step: s}
	loop.perAgent = true
	p.rootDef.isRollout = true
	requires := cmp.Or(mappingValue(n, "requires"), mappingValue(p.jobDefaults, "requires"))
	if s.kind == "job" && requires != nil && requires.Tag != "!!null" {
		loop.requires = p.readSelector(yamldoc.StringifyScalars(requires), site, joinPath(path, "requires"))
	}

	path = joinPath(path, "agents")
	if agents.Kind == yaml.ScalarNode {
		loop.agentSelector = p.readSelector(agents, site, path)
		return
	}

	loop.agentSelector = &template{parts: []templatePart{{literalJSON: []byte(`""`)}}} // without "match", every agent matches
	// Validate the constant options now, by applying them to a scratch copy. The others are validated at run time.
	constants := defaultRolloutOptions()
	var computed []string
	known := append([]string{"match", "between"}, rolloutOptionNames...)
	p.forEachField(agents, path, "agents", known, func(name string, v *yaml.Node, path string) {
		switch {
		case name == "match":
			loop.agentSelector = p.readSelector(v, site, path)
		case name == "between":
			p.readGate(s, v, path)
		case name == "lock" && s.kind != "steps":
			p.errorf(v, path, `"lock" requires a "steps" group; move the %s into "steps"`, s.kind)
		default:
			value := p.readTemplate(v, site, path)
			loop.options = append(loop.options, optionTemplate{name, value})
			if raw, ok := value.constantValue(); !ok {
				computed = append(computed, name)
			} else if problem := constants.set(name, raw); problem != "" {
				p.errorf(v, path, "%s %s", path, problem)
			}
		}
	})

	if problem := cmp.Or(constants.checkForStep(s), constants.checkEffect(loop.gate != nil, computed)); problem != "" {
		p.errorf(agents, path, "%s", problem)
	}
}

// readGate parses the steps that run between the batches of s.
func (p *parser) readGate(s *step, n *yaml.Node, path string) {
	outer := p.inGate
	p.inGate = true
	s.loop.gate = []branch{p.readStepList(n, path, s.id+"_between")}
	p.inGate = outer
	s.loop.gate[0].name = "between batches"
	p.linkStepsAndNeeds(&s.loop.gate[0], s, 0, n)
}

// gate returns the steps that run between the batches of s, as at most one list.
func (s *step) gate() []branch {
	if s.loop == nil {
		return nil
	}
	return s.loop.gate
}

// enclosingGateOwner returns the innermost step whose gate contains s, or nil.
func enclosingGateOwner(s *step) *step {
	for ; s != nil; s = s.enclosingStep() {
		if group := s.parentGroup; group != nil && len(group.gate()) > 0 && s.containingList == &group.gate()[0] {
			return group
		}
	}
	return nil
}

// plan chooses and orders the targets among the matching agents, which must be sorted by ID. It also
// returns the initial state of the rollout. run is zero in a dry run.
//
// Offline agents come first, so that they count toward the budget before any work starts.
func (o *rolloutOptions) plan(agents []*model.Agent, run job.ID) ([]*model.Agent, *model.Rollout) {
	rollout := &model.Rollout{
		Offline:          o.offline,
		UnreachableAfter: o.unreachableAfter,
		PauseOverBudget:  o.pauseOverBudget,
		Lock:             o.lock,
		Phase:            model.RolloutReady,
		Round:            1,
	}
	total := min(int64(len(agents)), o.target.ceilOf(int64(len(agents))))
	rollout.IsSample = total < int64(len(agents))
	rollout.IsSurvey = o.tolerate == allAgents && o.tolerateUnreachable == allAgents

	if rollout.IsSample {
		// A count picks different agents in each run. A percentage keeps the order of IDs, so that a rollout to 50%
		// includes the agents of an earlier one to 10%.
		if o.target.percent == 0 {
			agents = shuffleForRun(agents, run)
		}
		online, offline := o.splitByAvailability(rollout, agents)
		// Prefer connected agents to those that are only expected to reconnect.
		slices.SortStableFunc(online, func(a, b *model.Agent) int { return cmp.Compare(a.Status, b.Status) })
		agents = slices.Concat(online, offline)[:total]
		slices.SortFunc(agents, compareAgentIDs)
	}
	online, offline := o.splitByAvailability(rollout, agents)

	// Percentages refer to the targets that are expected to run.
	base := int64(len(online))
	if o.offline == waitOffline {
		base = total
	}
	for _, size := range o.batch {
		rollout.BatchSizes = append(rollout.BatchSizes, max(size.ceilOf(base), 1))
	}
	rollout.Tolerated = o.tolerate.floorOf(base)
	rollout.ToleratedUnreachable = o.tolerateUnreachable.floorOf(total)
	return append(offline, online...), rollout
}

func compareAgentIDs(a, b *model.Agent) int { return cmp.Compare(a.ID, b.ID) }

// splitByAvailability separates the agents on which work can start from the others, and applies the spread option.
func (o *rolloutOptions) splitByAvailability(r *model.Rollout, agents []*model.Agent) (online, offline []*model.Agent) {
	for _, a := range agents {
		if canStartOn(r, a) {
			online = append(online, a)
		} else {
			offline = append(offline, a)
		}
	}
	return spreadAcross(o.spread, online), offline
}

// shuffleForRun orders agents by a hash of their IDs and the run's ID (rendezvous hashing). Runs therefore spread
// over a pool, while the steps of one run prefer the same agents. A dry run has no ID, and keeps the order.
func shuffleForRun(agents []*model.Agent, run job.ID) []*model.Agent {
	if run == 0 {
		return agents
	}
	rank := make(map[*model.Agent]uint64, len(agents))
	for _, a := range agents {
		hash := sha256.Sum256(fmt.Appendf(nil, "%d/%s", run, a.ID))
		rank[a] = binary.BigEndian.Uint64(hash[:])
	}
	return slices.SortedStableFunc(slices.Values(agents), func(a, b *model.Agent) int { return cmp.Compare(rank[a], rank[b]) })
}

// canStartOn reports whether work can start on an agent, which is nil if it is not registered. An
// agent that is expected to reconnect counts, unless the rollout can set it aside until it does. A cordoned
// agent receives no jobs, so it counts as offline.
func canStartOn(r *model.Rollout, a *model.Agent) bool {
	if a == nil || a.Cordoned != nil {
		return false
	}
	return a.Status == job.AgentReady || a.Available() && r.Offline != waitOffline
}

// spreadAcross orders agents so that each value of a label has about the same share of every
// stretch of the list. Agents without the label form one group.
func spreadAcross(label string, agents []*model.Agent) []*model.Agent {
	if label == "" {
		return agents
	}

	groups := make(map[string][]*model.Agent)
	for _, a := range agents {
		value, _ := a.AllLabels().Get(label)
		groups[value] = append(groups[value], a)
	}

	// Place each group's agents evenly between 0 and 1, in the middle of equal intervals. Sorting by that position
	// interleaves the groups in proportion to their sizes.
	position := make(map[*model.Agent]float64, len(agents))
	for _, group := range groups {
		for i, a := range group {
			position[a] = (float64(i) + 0.5) / float64(len(group))
		}
	}

	slices.SortStableFunc(agents, func(a, b *model.Agent) int {
		valueA, _ := a.AllLabels().Get(label)
		valueB, _ := b.AllLabels().Get(label)
		return cmp.Or(cmp.Compare(position[a], position[b]), cmp.Compare(valueA, valueB))
	})
	return agents
}

// PlanRollout returns the targets that an "agents" step would choose among the given agents, with
// their batches. options is the JSON form of the "agents" field; "match" and "between" are ignored.
// A target is pending if it would start, and otherwise has the state that the "offline" option gives it.
// If the step would fail at the start because of unreachable targets, the other targets are skipped.
// unregistered holds the IDs that the selector names but that are not registered.
func PlanRollout(options job.JSON, agents []*model.Agent, unregistered ...string) ([]api.RolloutTarget, error) {
	parsed := defaultRolloutOptions()
	for _, name := range rolloutOptionNames {
		if value, ok := jsonscan.Field(options, name); ok {
			if problem := parsed.set(name, value); problem != "" {
				return nil, job.Errorf(job.Invalid, "invalid_rollout", "%s %s", name, problem)
			}
		}
	}
	if problem := parsed.checkEffect(false, nil); problem != "" {
		return nil, job.Errorf(job.Invalid, "invalid_rollout", "%s", problem)
	}

	for _, id := range unregistered {
		agents = append(slices.Clip(agents), unregisteredAgent(id))
	}
	chosen, rollout := parsed.plan(slices.SortedFunc(slices.Values(agents), compareAgentIDs), 0)
	return plannedTargets(chosen, rollout, func(id string) bool { return !slices.Contains(unregistered, id) }), nil
}

// plannedTargets returns the states and batches with which a rollout would start.
func plannedTargets(chosen []*model.Agent, rollout *model.Rollout, isRegistered func(id string) bool) []api.RolloutTarget {
	targets := make([]api.RolloutTarget, len(chosen))
	var offline int64
	for i, agent := range chosen {
		targets[i] = api.RolloutTarget{Agent: agent.ID, State: api.TargetPending}
		if !canStartOn(rollout, agent) {
			row := model.RunItem{State: offlineItemState(rollout, agent), Error: offlineError(agent.ID, agent)}
			if !isRegistered(agent.ID) {
				row.Error = offlineError(agent.ID, nil)
			}
			targets[i].State = targetState(&row, false)
			targets[i].Error = row.Error
			if row.State == job.StepFailed {
				offline++
			}
			continue
		}

		// Offline agents come first, so their count is final by now.
		failsAtStart := rollout.Offline == failOffline && offline > rollout.ToleratedUnreachable && !rollout.PauseOverBudget
		if failsAtStart {
			targets[i].State = api.TargetSkipped
			targets[i].Error = &job.RunError{
				Kind:    model.AgentUnreachableErrorKind,
				Message: "too many agents are offline or cordoned; connect, uncordon or remove them, or set the offline option to skip or wait",
			}
		}
	}

	planBatches(*rollout, targets)
	return targets
}

// planBatches sets the batch in which each pending target will start, if every target succeeds.
func planBatches(r model.Rollout, targets []api.RolloutTarget) {
	for i := range targets {
		if targets[i].State != api.TargetPending {
			continue
		}
		if r.BatchRoom == 0 {
			r.LastGoodBatch = r.Batch // the batch size grows only after a batch with a success
			r.BeginBatch()
		}
		r.BatchRoom--
		targets[i].Batch = r.Batch
	}
}
