package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/text/jsonsyntax"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// batchInputFlags holds the flags that control how input lines are parsed into jobs. A running job
// can use the command to add jobs to a batch. In that case, submitterAttempt identifies the running
// job's attempt.
type batchInputFlags struct {
	jobType, defaultQueue string
	submitterAttempt      client.Attempt
}

func (f *batchInputFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.jobType, "type", "", "job `type` for all of the jobs; each input line is then a payload instead of a whole job")
	flags.StringVar(&f.defaultQueue, "queue", "", "`queue` for jobs that do not specify one")
	flags.Var(flagtypes.ID(&f.submitterAttempt.Job), "from-job", "`id` of the running job that is adding the jobs")
	flags.Uint64Var((*uint64)(&f.submitterAttempt.Fence), "fence", 0,
		"with --from-job, the fencing `token` of that job's current attempt")
}

// submissionReader reads jobs from a file that has one job per line.
type submissionReader struct {
	flags      *batchInputFlags
	file       io.Closer
	lines      *bufio.Scanner
	lineNumber int
	// jobsRead counts the jobs returned so far. eof is set once the input is exhausted.
	jobsRead int
	eof      bool
}

// openSubmissionReader opens the file args[0], or stdin for "-". If args is empty, the reader
// returns no jobs.
func (f *batchInputFlags) openSubmissionReader(a *app, args []string) (*submissionReader, error) {
	if f.submitterAttempt.Fence != 0 && f.submitterAttempt.Job == 0 {
		return nil, exit.Usagef("--fence requires --from-job")
	}

	r := &submissionReader{flags: f, eof: len(args) == 0}
	input := a.stdin
	if !r.eof && args[0] != "-" {
		file, err := os.Open(args[0])
		if err != nil {
			return nil, err
		}
		r.file, input = file, file
	}

	r.lines = bufio.NewScanner(textfile.NewReader(input))
	r.lines.Buffer(nil, 2*job.MaxPayloadBytes)
	return r, nil
}

func (r *submissionReader) close() {
	if r.file != nil {
		_ = r.file.Close()
	}
}

// A large input is split into several requests. A request is sent once it reaches one of these
// limits. The byte limit applies to the total length of the input lines.
const (
	maxJobsPerRequest     = 5000
	maxJobBytesPerRequest = 2 << 20
)

// readJobsForOneRequest reads jobs until it reaches a per-request limit or the end of the input.
func (r *submissionReader) readJobsForOneRequest() (jobs []api.Submission, err error) {
	size := 0
	for !r.eof && len(jobs) < maxJobsPerRequest && size < maxJobBytesPerRequest {
		r.eof = !r.lines.Scan()
		r.lineNumber++
		switch err := r.lines.Err(); {
		case errors.Is(err, bufio.ErrTooLong):
			return nil, exit.Usagef("line %d is too large for a job; put one job on each line", r.lineNumber)
		case err != nil:
			return nil, exit.Usagef("read jobs: %s", err)
		}

		text := bytes.Clone(bytes.TrimSpace(r.lines.Bytes()))
		size += len(text)
		if len(text) == 0 {
			continue
		}

		if syntax := jsonsyntax.Check(r.lines.Bytes()); syntax != nil {
			return nil, exit.Usagef("line %d: not valid JSON at column %d: %s", r.lineNumber, syntax.Column, syntax.Cause).
				WithHint(`put one job on each line, such as {"type":"echo"}; with --type, put one payload on each line, such as "text"`)
		}
		submission, err := r.flags.parseLine(text)
		if err != nil {
			return nil, exit.Usagef("line %d: %s", r.lineNumber, err)
		}
		jobs = append(jobs, submission)
	}

	r.jobsRead += len(jobs)
	return jobs, nil
}

// parseLine converts a line of valid JSON to a job. With --type, the line is the job's payload.
// Otherwise, it is a whole job as a JSON object.
func (f *batchInputFlags) parseLine(text []byte) (submission api.Submission, err error) {
	if f.jobType == "" {
		submission, err = parseSubmission(text)
		if err != nil && text[0] != '{' {
			err = fmt.Errorf("%w; use --type if each line is only a payload", err)
		}
	} else {
		submission.Type = f.jobType
		submission.Payload = json.RawMessage(text)
	}

	if submission.Queue == "" {
		submission.Queue = f.defaultQueue
	}
	return submission, err
}

// parseSubmission decodes a job from JSON. It first applies the API's decoder, because the submission is
// encoded again for the request, which would hide a misspelled option.
func parseSubmission(text []byte) (submission api.Submission, err error) {
	if err := jsonsyntax.Check(text); err != nil {
		return submission, err
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return submission, errors.New("expected a job as a JSON object, such as {\"type\":\"echo\"}")
	}
	if err := httpapi.CheckSubmission(text); err != nil {
		return submission, err
	}
	err = json.Unmarshal(text, &submission)
	return submission, err
}
