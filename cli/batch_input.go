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

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// batchInputFlags say how lines become jobs, and who adds them.
type batchInputFlags struct {
	jobType, defaultQueue string
	submitterAttempt      client.Attempt
}

func (f *batchInputFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.jobType, "type", "", "`type` of all jobs: a line is only the payload")
	flags.StringVar(&f.defaultQueue, "queue", "", "`queue` of jobs that name none")
	flags.Var(flagtypes.ID(&f.submitterAttempt.Job), "from", "`id` of the running job that adds them")
	flags.Uint64Var((*uint64)(&f.submitterAttempt.Fence), "fence", 0, "`fence` of its attempt")
}

// submissionReader are the jobs of a file, one on each line.
type submissionReader struct {
	flags      *batchInputFlags
	file       io.Closer
	reader     *bufio.Reader
	lineNumber int
	// jobsRead counts the jobs returned so far. eof is set once the input is exhausted.
	jobsRead int
	eof      bool
}

// openSubmissionReader opens the file that args name; without one there are no jobs.
func (f *batchInputFlags) openSubmissionReader(a *app, args []string) (*submissionReader, error) {
	if f.submitterAttempt.Fence != 0 && f.submitterAttempt.Job == 0 {
		return nil, exit.Usagef("--fence goes with --from")
	}
	r := &submissionReader{flags: f, eof: len(args) == 0}
	switch {
	case r.eof:
	case args[0] == "-":
		r.reader = bufio.NewReader(a.stdin)
	default:
		file, err := os.Open(args[0])
		if err != nil {
			return nil, exit.Failuref("", "%s", err)
		}
		r.file, r.reader = file, bufio.NewReader(file)
	}
	return r, nil
}

func (r *submissionReader) close() {
	if r.file != nil {
		_ = r.file.Close()
	}
}

// What one request has of many jobs, in jobs and in bytes of their lines.
const (
	maxJobsPerRequest     = 5000
	maxJobBytesPerRequest = 2 << 20
)

// readJobsForOneRequest reads as many jobs as one request has.
func (r *submissionReader) readJobsForOneRequest() (jobs []api.Submission, err error) {
	for size := 0; !r.eof && len(jobs) < maxJobsPerRequest && size < maxJobBytesPerRequest; {
		text, err := r.reader.ReadBytes('\n')
		if r.eof = errors.Is(err, io.EOF); err != nil && !r.eof {
			return nil, exit.Failuref("", "read the jobs: %s", err)
		}
		r.lineNumber++
		size += len(text)
		if text = bytes.TrimSpace(text); len(text) == 0 {
			continue
		}
		s, err := r.flags.parseLine(text)
		if err != nil {
			return nil, exit.Usagef("line %d: %s", r.lineNumber, err)
		}
		jobs = append(jobs, s)
	}
	r.jobsRead += len(jobs)
	return jobs, nil
}

// parseLine makes a job of a line.
func (f *batchInputFlags) parseLine(text []byte) (s api.Submission, err error) {
	if f.jobType == "" {
		if s, err = parseSubmission(text); err != nil && text[0] != '{' {
			err = fmt.Errorf("%w; with --type a line is only the payload", err)
		}
	} else {
		s.Type, s.Payload = f.jobType, json.RawMessage(text)
		if !json.Valid(text) {
			err = fmt.Errorf("the payload is not JSON; text needs quotes, as in \"text\"")
		}
	}
	if s.Queue == "" {
		s.Queue = f.defaultQueue
	}
	return s, err
}

// parseSubmission reads a job as JSON, and refuses fields that there are not.
func parseSubmission(text []byte) (s api.Submission, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return s, errors.New("it is no job as JSON, such as {\"type\":\"echo\"}")
	}
	var known []string
	for _, f := range api.SubmissionFields() {
		known = append(known, f.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(known, name) {
			return s, fmt.Errorf("%q is not a field of a job%s", output.CollapseAndTruncate(name, 40), textutil.DidYouMean(name, known))
		}
	}
	err = json.Unmarshal(text, &s)
	return s, err
}
