package record

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// An inline log is a short log that is stored in model.Job.InlineLogs. That field has one section
// for each attempt with an inline log. All numbers are varints, and a string is prefixed with its
// length.
//
//	section: the attempt's position, counting dropped attempts; its lines, as a string
//	line:    flags; milliseconds since the previous line or the dispatch; [level]; [dropped lines, dropped bytes]; text
//
// Sequence numbers are not stored, because every gap is recorded as dropped lines.

// The flags of a line.
const (
	lineLevelMask = 7 // an index into inlineLevels, or all ones if the level follows as a string
	lineContinued = 8
	lineAfterGap  = 16
)

var inlineLevels = [lineLevelMask]string{"info", "stdout", "stderr", "debug", "warn", "error", ""}

var errDamagedInlineLog = errors.New("the log in a job's row is damaged")

// inlineLogReader decodes numbers and strings. After an error, it has no data left.
type inlineLogReader struct {
	rest []byte
	err  error
}

func (r *inlineLogReader) number() int64 {
	x, n := binary.Varint(r.rest)
	if n <= 0 {
		r.rest = nil
		r.err = errDamagedInlineLog
		return 0
	}
	r.rest = r.rest[n:]
	return x
}

func (r *inlineLogReader) bytes() (b []byte) {
	size, n := binary.Uvarint(r.rest)
	if n <= 0 || size > uint64(len(r.rest[n:])) {
		r.rest = nil
		r.err = errDamagedInlineLog
		return nil
	}
	b = r.rest[n:][:size]
	r.rest = r.rest[n:][size:]
	return b
}

func appendWithLength[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// cutInlineLog returns the encoded lines of j.Attempts[i] and the sections around them.
func cutInlineLog(j *model.Job, i int) (before, lines, after []byte) {
	r := inlineLogReader{rest: j.InlineLogs}
	for len(r.rest) > 0 {
		start := len(j.InlineLogs) - len(r.rest)
		position := r.number()
		lines = r.bytes()
		if position == int64(j.AttemptsDropped+i) {
			return j.InlineLogs[:start], lines, r.rest
		}
	}
	return j.InlineLogs, nil, nil
}

// HasInlineLog reports whether the log of j.Attempts[i] is stored in the job's row.
func HasInlineLog(j *model.Job, i int) bool {
	_, lines, _ := cutInlineLog(j, i)
	return len(lines) > 0
}

// InlineLog returns the log of j.Attempts[i], or nil if it is not stored in the job's row.
func InlineLog(j *model.Job, i int) (lines []job.LogLine, err error) {
	err = visitInlineLog(j, i, func(line job.LogLine, text []byte) {
		line.Text = string(text)
		lines = append(lines, line)
	})
	return lines, err
}

// LastInlineLogSeq returns the sequence number of the last line of InlineLog, or 0.
func LastInlineLogSeq(j *model.Job, i int) (seq int64, err error) {
	err = visitInlineLog(j, i, func(line job.LogLine, _ []byte) { seq = line.Seq })
	return seq, err
}

func visitInlineLog(j *model.Job, i int, visit func(line job.LogLine, text []byte)) error {
	var r inlineLogReader
	_, r.rest, _ = cutInlineLog(j, i)

	line := job.LogLine{Time: j.Attempts[i].DispatchedAt}
	for len(r.rest) > 0 {
		flags := r.number()
		line = job.LogLine{
			Seq:       line.Seq + 1,
			Time:      line.Time + job.Time(r.number()),
			Continued: flags&lineContinued != 0,
		}
		if level := flags & lineLevelMask; level == lineLevelMask {
			line.Level = string(r.bytes())
		} else {
			line.Level = inlineLevels[level]
		}
		if flags&lineAfterGap != 0 {
			line.DroppedLines = r.number()
			line.DroppedBytes = r.number()
			line.Seq += line.DroppedLines
		}
		visit(line, r.bytes())
	}
	return r.err
}

// SetInlineLog replaces the inline log of j.Attempts[i], or removes it if there are no lines. It
// does not modify memory that j shares with other versions of the job.
func SetInlineLog(j *model.Job, i int, lines []job.LogLine) {
	before, _, after := cutInlineLog(j, i)
	if len(lines) == 0 {
		j.InlineLogs = slices.Concat(before, after)
		return
	}

	encoded := make([]byte, 0, 2048)
	previous := j.Attempts[i].DispatchedAt
	for k := range lines {
		encoded = appendInlineLine(encoded, &lines[k], previous)
		previous = lines[k].Time
	}

	// The 8 extra bytes leave room for the section's position and length.
	logs := append(make([]byte, 0, len(before)+len(encoded)+len(after)+8), before...)
	logs = binary.AppendVarint(logs, int64(j.AttemptsDropped+i))
	j.InlineLogs = append(appendWithLength(logs, encoded), after...)
}

func appendInlineLine(buf []byte, line *job.LogLine, previous job.Time) []byte {
	level := slices.Index(inlineLevels[:], line.Level)
	flags := int64(level & lineLevelMask) // an unlisted level has the index -1, which sets all bits of the mask
	if line.Continued {
		flags |= lineContinued
	}
	if line.DroppedLines != 0 || line.DroppedBytes != 0 {
		flags |= lineAfterGap
	}

	buf = binary.AppendVarint(buf, flags)
	buf = binary.AppendVarint(buf, int64(line.Time-previous))
	if level < 0 {
		buf = appendWithLength(buf, line.Level)
	}
	if flags&lineAfterGap != 0 {
		buf = binary.AppendVarint(buf, line.DroppedLines)
		buf = binary.AppendVarint(buf, line.DroppedBytes)
	}
	return appendWithLength(buf, line.Text)
}

// InlineLogsAreValid reports whether each of a job's inline logs can be decoded and belongs to an
// attempt that has a log.
func InlineLogsAreValid(j *model.Job) bool {
	unclaimed := len(j.InlineLogs)
	for i := range j.Attempts {
		before, encoded, after := cutInlineLog(j, i)
		if len(encoded) == 0 {
			continue
		}
		if _, err := LastInlineLogSeq(j, i); err != nil || !j.Attempts[i].HasLog {
			return false
		}
		unclaimed -= len(j.InlineLogs) - len(before) - len(after)
	}
	return unclaimed == 0
}
