package job

//go:generate go run ../../internal/msgpgen steps.go

//msgp:replace Time with:int64
//msgp:replace JSON with:[]byte

import (
	"slices"
	"unicode/utf8"
)

// Limits on the steps of a job.
const (
	// MaxSteps bounds how many a job has, MaxStepsSize what they return, with the signals that
	// nobody has waited for yet, in bytes.
	MaxSteps     = 1000
	MaxStepsSize = 256 << 10
	// MaxSignals bounds the signals that nobody has waited for yet.
	MaxSignals = 100
)

// Steps is how far a job has come whose handler works in steps. It is immutable.
type Steps struct {
	// Done are those that have ended, in this order. When the job has completed they keep no
	// results.
	Done []Step `json:"done,omitempty" msg:"d,omitempty"`
	// Wait is what the job waits for between two attempts, nil for nothing.
	Wait *StepWait `json:"wait,omitempty" msg:"w,omitempty"`
	// Signals are those for which no step has waited yet, oldest first.
	Signals []Signal `json:"signals,omitempty" msg:"s,omitempty"`
}

// Step is one that has ended: the next attempts get its result instead of doing it again.
type Step struct {
	Name string `json:"name" msg:"n"`
	// Result is what it returned. Nil, of one that waited for a signal, means that none came.
	Result JSON `json:"result,omitempty" msg:"r,omitempty"`
	At     Time `json:"at" msg:"a"`
}

// StepWait is a step that needs no agent: it ends with a signal or at a time.
type StepWait struct {
	Step string `json:"step" msg:"n"`
	// Signal is the name of the signal; "" for a step that only waits for its time.
	Signal string `json:"signal,omitempty" msg:"s,omitempty"`
	// Until is when it ends in any case; zero means never.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
}

// Signal is what somebody has told a job.
type Signal struct {
	Name    string `json:"name" msg:"n"`
	Payload JSON   `json:"payload" msg:"p"`
	At      Time   `json:"at" msg:"a"`
	By      string `json:"by,omitempty" msg:"b,omitempty"`
}

// CopySteps returns a copy of a job's steps whose lists may be appended to.
func CopySteps(j *Job) *Steps {
	if j.Steps == nil {
		return new(Steps)
	}
	s := *j.Steps
	s.Done, s.Signals = slices.Clip(s.Done), slices.Clip(s.Signals)
	return &s
}

// WithoutResults returns the steps without what they returned, nil for none.
func (s *Steps) WithoutResults() *Steps {
	if s == nil || len(s.Done) == 0 && s.Wait == nil {
		return nil
	}
	shown := &Steps{Done: slices.Clone(s.Done), Wait: s.Wait}
	for i := range shown.Done {
		shown.Done[i].Result = nil
	}
	return shown
}

const (
	// maxSummaryBytes limits the size of a Summary, in bytes. A run has one for each of its jobs.
	maxSummaryBytes = 4 << 10
	// stepOverhead is the approximate size of a step in JSON, apart from its name and result.
	stepOverhead = 48
)

// Summary is like Shown, but keeps only the latest steps, about 70 of them.
func (s *Steps) Summary() *Steps {
	if s == nil {
		return nil
	}
	from := len(s.Done)
	for size := 0; from > 0; from-- {
		if size += stepOverhead + len(s.Done[from-1].Name); size > maxSummaryBytes {
			break
		}
	}
	return (&Steps{Done: s.Done[from:], Wait: s.Wait}).WithoutResults()
}

// summarySize returns the size of a Summary in bytes.
func (s *Steps) summarySize() int {
	if s == nil {
		return 0
	}
	return s.Size() + stepOverhead*len(s.Done)
}

// HasFinished reports whether a step has.
func (s *Steps) HasFinished(name string) bool {
	return slices.ContainsFunc(s.Done, func(x Step) bool { return x.Name == name })
}

// Waiting reports whether the job waits for a signal, or until a time, that a step has named.
func (s *Steps) Waiting() bool { return s != nil && s.Wait != nil }

// Size is what the steps and signals keep, in bytes.
func (s *Steps) Size() (n int) {
	if s == nil {
		return 0
	}
	for i := range s.Done {
		n += len(s.Done[i].Name) + len(s.Done[i].Result)
	}
	for i := range s.Signals {
		n += len(s.Signals[i].Name) + len(s.Signals[i].Payload)
	}
	return n
}

// ValidateStepName says in a clause why a text can't be the name of a step, "" when it can.
func ValidateStepName(name string) string {
	if name == "" || len(name) > MaxName || !utf8.ValidString(name) {
		return "must have 1 to 200 bytes of text"
	}
	return ""
}
