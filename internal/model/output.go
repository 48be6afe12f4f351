package model

//go:generate go run ../cmd/msgpgen output.go

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// FullOutputBatchBytes is the size of OutputBatch.Values from which a batch takes no more values.
const FullOutputBatchBytes = 16 << 10

// OutputBatch holds consecutive JSON values from the output of one attempt.
type OutputBatch struct {
	// Offset and End are the batch's bounds in the attempt's output, in which a newline follows each value.
	Offset int64 `msg:"o"`
	End    int64 `msg:"e"`
	// Values holds, for each value, its length and its LogSeq as unsigned varints, and then its bytes.
	Values []byte `msg:"v,omitempty,limit=67108864"`
}

// OutputValue is one value of an OutputBatch.
//
//msgp:ignore OutputValue
type OutputValue struct {
	Offset int64
	// LogSeq is the sequence number of the last log line before the value.
	LogSeq int64
	Data   job.JSON
}

// End returns the offset that follows the value and its newline.
func (v OutputValue) End() int64 { return v.Offset + int64(len(v.Data)) + 1 }

// Accepts reports whether v may be appended to b.
func (b *OutputBatch) Accepts(v OutputValue) bool {
	return v.Offset == b.End && len(b.Values) < FullOutputBatchBytes
}

// Append adds v to b, which must be empty or accept v.
func (b *OutputBatch) Append(v OutputValue) {
	if len(b.Values) == 0 {
		b.Offset = v.Offset
	}
	b.Values = binary.AppendUvarint(b.Values, uint64(len(v.Data)))
	b.Values = binary.AppendUvarint(b.Values, uint64(max(v.LogSeq, 0)))
	b.Values = append(b.Values, v.Data...)
	b.End = v.End()
}

// All returns the values of b, which share its memory. It stops at the first damaged one.
func (b *OutputBatch) All() iter.Seq[OutputValue] {
	return func(yield func(OutputValue) bool) {
		offset := b.Offset
		for rest := b.Values; len(rest) > 0; {
			size, n := binary.Uvarint(rest)
			if n <= 0 {
				return
			}
			logSeq, m := binary.Uvarint(rest[n:])
			if m <= 0 || size == 0 || size > uint64(len(rest)-n-m) {
				return
			}
			rest = rest[n+m:]

			v := OutputValue{Offset: offset, LogSeq: int64(logSeq), Data: rest[:size:size]}
			if !yield(v) {
				return
			}
			rest = rest[size:]
			offset = v.End()
		}
	}
}

// OutputPosition is a position in a job's output. The zero value precedes all output.
type OutputPosition struct {
	Attempt int   `msg:"a"`
	Offset  int64 `msg:"o"`
}

// OutputCut records that a retry from a step has replaced output that an attempt had kept. A reader that received the
// output before that retry must discard it.
type OutputCut struct {
	// Epoch is the StepLedger.Epoch that the retry started.
	Epoch   int `msg:"e"`
	Attempt int `msg:"a"`
	// Bytes is the amount by which the attempt's KeptOutputBytes fell.
	Bytes int64 `msg:"b"`
}

// KeepsOutput reports whether the job's next attempt may continue its output instead of replacing all of it.
//
//apigen:public
func (j *Job) KeepsOutput() bool {
	for _, at := range j.Attempts {
		if at.KeptOutputBytes > 0 {
			return true
		}
	}
	return j.UsesSteps()
}

// KeptOutputEnd returns the position up to which no plain retry replaces the job's output.
func (j *Job) KeptOutputEnd() OutputPosition {
	for i := range slices.Backward(j.Attempts) {
		if at := &j.Attempts[i]; at.KeptOutputBytes > 0 {
			return OutputPosition{Attempt: at.Number, Offset: at.KeptOutputBytes}
		}
	}
	return OutputPosition{}
}

// OutputEpoch returns the epoch of the job's latest OutputCut, or zero.
func (j *Job) OutputEpoch() int {
	if j.Ledger == nil || len(j.Ledger.OutputCuts) == 0 {
		return 0
	}
	return j.Ledger.OutputCuts[len(j.Ledger.OutputCuts)-1].Epoch
}

// OutputCutSince returns how many bytes the attempts before the given one have lost since an OutputEpoch, and the
// first attempt that has lost any.
func (j *Job) OutputCutSince(epoch, beforeAttempt int) (bytes int64, firstAttempt int) {
	firstAttempt = beforeAttempt
	if j.Ledger == nil {
		return 0, firstAttempt
	}
	for _, cut := range j.Ledger.OutputCuts {
		if cut.Epoch > epoch && cut.Attempt < beforeAttempt {
			bytes += cut.Bytes
			firstAttempt = min(firstAttempt, cut.Attempt)
		}
	}
	return bytes, firstAttempt
}
