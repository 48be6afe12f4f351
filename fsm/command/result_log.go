package command

import "github.com/orrery-io/orrery/internal/model"

//go:generate go run ../../internal/cmd/msgpgen result_log.go

//msgp:limit arrays:100000 maps:100000 marshal:true

// SummarizeResults replaces the oldest results in a subject's result log with the leader's summary. It
// has no effect unless the log has ExpectedVersion, so no result is summarized twice.
type SummarizeResults struct {
	Subject         model.ResultSubject `msg:"s"`
	ExpectedVersion uint64              `msg:"v"`
	// Covered holds the values that the log's counts had when the leader read them. Later results remain.
	Covered   []int64 `msg:"n,omitempty"`
	Aggregate []byte  `msg:"c,omitempty,limit=67108864"`
}

// Kind implements Command.
func (*SummarizeResults) Kind() Kind { return KindSummarizeResults }
