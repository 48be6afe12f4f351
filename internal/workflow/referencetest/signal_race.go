package referencetest

import "slices"

// raceOfStoredSignals decides a race whose first branch only waits for a signal, if a signal for
// one of its waiting branches is already stored. The oldest such signal wins, the other signals
// stay stored, and no other step starts. The scheduler would otherwise allow every order of the
// branches, including those that consume two signals or let another branch finish first.
func (ec execContext) raceOfStoredSignals(s *Step) (r result, decided bool) {
	hasStarted := func(branch []*Step) bool { return ec.frame.find(branch[0].ID) != nil }
	if !isSignalRace(s) || slices.ContainsFunc(s.Lists, hasStarted) {
		return result{}, false
	}

	ec.await(always)
	if ec.paused || ec.scope.stopped() {
		return result{}, false
	}

	for i, signal := range ec.signals {
		winner := slices.IndexFunc(s.Lists, func(list []*Step) bool {
			return isPlainWait(list) && list[0].Value.eval(ec) == signal.Name
		})
		if winner < 0 {
			continue
		}

		ec.signals = slices.Delete(ec.signals, i, i+1)
		for n, list := range s.Lists {
			rec := &stepRecord{step: list[0], inFinally: ec.onFailure == "finally", result: stoppedResult}
			if n == winner {
				rec.result = success(signal.Value)
				rec.final = true
			}
			if isPlainWait(list) {
				ec.frame.records = append(ec.frame.records, rec)
			}
		}
		return success(map[string]any{branchName(winner): signal.Value}), true
	}
	return result{}, false
}

// isSignalRace reports whether the first branch of a race is a plain wait, and each other branch
// is either a plain wait or has no wait among its own steps.
func isSignalRace(s *Step) bool {
	hasOtherWait := func(branch []*Step) bool {
		return !isPlainWait(branch) && slices.ContainsFunc(branch, func(s *Step) bool { return s.Kind == "wait" })
	}
	return isPlainWait(s.Lists[0]) && !slices.ContainsFunc(s.Lists, hasOtherWait)
}

// isPlainWait reports whether a list has nothing to do but wait for one signal.
func isPlainWait(list []*Step) bool {
	if len(list) != 1 {
		return false
	}
	return list[0].Kind == "wait" && list[0].If == nil && list[0].Finally == nil
}

// raceSignals are the names for which a generated signal race waits.
var raceSignals = []string{"left", "right"}

// signalRace generates a race between two signal waits, sometimes with a third branch, and a job
// that reveals which signal the race consumed.
func (g *generator) signalRace(site stepContext) []*Step {
	race := &Step{ID: g.name(g.stepPrefix), Kind: "race"}
	for _, i := range g.Perm(len(raceSignals)) {
		wait := &Step{ID: g.name(g.stepPrefix), Kind: "wait"}
		g.wait(wait, site)
		wait.Value = literal(raceSignals[i])
		race.Lists = append(race.Lists, []*Step{wait})
	}

	if g.chance(50) {
		other := &Step{ID: g.name(g.stepPrefix), Kind: pick(g, "set", "job")}
		other.Value = g.value(other.ID, site)
		race.Lists = slices.Insert(race.Lists, pick(g, 1, 2), []*Step{other})
	}
	return []*Step{race, g.outputEchoJob(race, site)}
}
