package model

import "slices"

// MaxRunWarnings limits RunStatus.Warnings, which every transition writes to the log.
const MaxRunWarnings = 16

// AddWarning records w unless the list is full. The jobs of a step that have the same warning share one entry.
// Adding a warning again changes nothing, because a child run that is retried or rolled back reports twice.
func (s *RunStatus) AddWarning(w RunWarning) {
	i := slices.IndexFunc(s.Warnings, func(x RunWarning) bool { return x.Step == w.Step && x.Message == w.Message })

	// Earlier versions of the run share the array, so both changes copy it.
	if i < 0 {
		if len(s.Warnings) < MaxRunWarnings {
			s.Warnings = append(slices.Clip(s.Warnings), w)
		}
		return
	}

	isRepeated := w.Repeated || w.Job != s.Warnings[i].Job
	if isRepeated && !s.Warnings[i].Repeated {
		s.Warnings = slices.Clone(s.Warnings)
		s.Warnings[i].Repeated = true
	}
}

// RunWarningsSize estimates the bytes of warnings in memory.
func RunWarningsSize(warnings []RunWarning) (n int) {
	for _, w := range warnings {
		n += 3*stringOverheadBytes + len(w.Step) + len(w.Message)
	}
	return n
}
