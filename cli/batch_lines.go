package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/spelling"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// linesFlags say how lines become jobs, and who adds them.
type linesFlags struct {
	typ, queue string
	from       client.Attempt
}

func (f *linesFlags) declare(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.typ, "type", "", "`type` of all jobs: a line is only the payload")
	flags.StringVar(&f.queue, "queue", "", "`queue` of jobs that name none")
	flags.Var(idFlag{&f.from.Job}, "from", "`id` of the running job that adds them")
	flags.Uint64Var((*uint64)(&f.from.Fence), "fence", 0, "`fence` of its attempt")
}

// jobLines are the jobs of a file, one on each line.
type jobLines struct {
	flags *linesFlags
	file  io.Closer
	lines *bufio.Reader
	line  int
	// read is how many jobs were read; done means that these are all.
	read int
	done bool
}

// open opens the file that args name; without one there are no jobs.
func (f *linesFlags) open(a *app, args []string) (*jobLines, error) {
	if f.from.Fence != 0 && f.from.Job == 0 {
		return nil, usagef("--fence goes with --from")
	}
	x := &jobLines{flags: f, done: len(args) == 0}
	switch {
	case x.done:
	case args[0] == "-":
		x.lines = bufio.NewReader(a.in)
	default:
		file, err := os.Open(args[0])
		if err != nil {
			return nil, failuref("", "%s", err)
		}
		x.file, x.lines = file, bufio.NewReader(file)
	}
	return x, nil
}

func (x *jobLines) close() {
	if x.file != nil {
		_ = x.file.Close()
	}
}

// What one request has of many jobs, in jobs and in bytes of their lines.
const (
	linesAtOnce = 5000
	linesBytes  = 2 << 20
)

// next reads as many jobs as one request has.
func (x *jobLines) next() (jobs []client.Submission, err error) {
	for size := 0; !x.done && len(jobs) < linesAtOnce && size < linesBytes; {
		text, err := x.lines.ReadBytes('\n')
		if x.done = errors.Is(err, io.EOF); err != nil && !x.done {
			return nil, failuref("", "read the jobs: %s", err)
		}
		x.line++
		size += len(text)
		if text = bytes.TrimSpace(text); len(text) == 0 {
			continue
		}
		s, err := x.flags.job(text)
		if err != nil {
			return nil, usagef("line %d: %s", x.line, err)
		}
		jobs = append(jobs, s)
	}
	x.read += len(jobs)
	return jobs, nil
}

// job makes a job of a line.
func (f *linesFlags) job(text []byte) (s client.Submission, err error) {
	if f.typ == "" {
		if s, err = submissionOf(text); err != nil && text[0] != '{' {
			err = fmt.Errorf("%w; with --type a line is only the payload", err)
		}
	} else {
		s.Type, s.Payload = f.typ, json.RawMessage(text)
		if !json.Valid(text) {
			err = fmt.Errorf("the payload is not JSON; text needs quotes, as in \"text\"")
		}
	}
	if s.Queue == "" {
		s.Queue = f.queue
	}
	return s, err
}

// submissionOf reads a job as JSON, and refuses fields that there are not.
func submissionOf(text []byte) (s client.Submission, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return s, errors.New("it is no job as JSON, such as {\"type\":\"echo\"}")
	}
	var known []string
	for _, f := range httpapi.SubmissionFields() {
		known = append(known, f.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(known, name) {
			return s, fmt.Errorf("%q is not a field of a job%s", clipText(name, 40), spelling.DidYouMean(name, known))
		}
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, err
	}
	if payload := fields["payload"]; len(payload) > 0 {
		s.Payload = payload // with all digits of its numbers
	}
	return s, nil
}
