package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	noDelay         = job.Duration(0)
	slowJobDelay    = job.Minute
	submitBatchSize = 500
	// The final table lists some of the jobs that were retried after the agent was killed, and the
	// most recent jobs. These constants limit the number of rows in each group.
	rescuedJobsShown, recentJobsShown = 4, 8
)

// hashMismatch describes a wrong, duplicate or missing result.
type hashMismatch struct {
	Job  job.ID `json:"job"`
	File string `json:"file"`
	Got  string `json:"got"`
	Want string `json:"want"`
}

// submitHashJobs submits one job per file. It returns the job IDs in the same order as the files.
func (d *demo) submitHashJobs(ctx context.Context, files []inputFile, delay job.Duration) ([]job.ID, error) {
	ids := make([]job.ID, 0, len(files))
	for len(files) > 0 {
		n := min(len(files), submitBatchSize)
		batch := make([]api.Submission, n)
		for i, f := range files[:n] {
			batch[i] = api.Submission{
				Type: hashJobType, Payload: hashArgs{f.path, delay}, Tags: []string{"demo"},
				Metadata: map[string]string{"file": textutil.ValidUTF8Prefix(f.relPath, job.MaxLabelValueBytes)},
			}
		}
		res, err := d.client.SubmitBatch(ctx, batch, client.BatchOptions{Atomic: true})
		if err != nil {
			return nil, fmt.Errorf("submit %d jobs: %w", n, err)
		}
		for i, it := range res.Items {
			if it.Problem != nil {
				return nil, fmt.Errorf("submit the job for %s: %w", files[i].relPath, client.ProblemError(it.Problem))
			}
			ids = append(ids, it.ID)
		}
		files = files[n:]
	}
	return ids, nil
}

// verifyResults fetches every job and compares its result with a locally computed hash of the file.
func (d *demo) verifyResults(ctx context.Context, rep *report) error {
	jobs := make([]*job.Job, 0, len(d.inputFiles))
	opts := client.ListOptions{Filter: client.Filter{Types: []string{hashJobType}}, PageSize: 500}
	for j, err := range d.client.List(ctx, opts) {
		if err != nil {
			return fmt.Errorf("list the jobs: %w", err)
		}
		jobs = append(jobs, j)
	}
	files := make(map[string]inputFile, len(d.inputFiles))
	for _, f := range d.inputFiles {
		files[f.path] = f
	}
	seen := make(map[string]bool, len(d.inputFiles))
	for _, j := range jobs {
		var args hashArgs
		var got hashResult
		_ = json.Unmarshal(j.Payload, &args)
		_ = json.Unmarshal(j.Result, &got)
		f, known := files[args.Path]
		if !known || seen[args.Path] {
			rep.MismatchCount++
			rep.Mismatches = append(rep.Mismatches, hashMismatch{j.ID, args.Path, "duplicate or unexpected job", ""})
			continue
		}
		seen[args.Path] = true
		want, _, err := hashFile(ctx, f.path)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil && j.State == job.Completed && got.SHA256 == want:
			rep.MatchingHashCount++
		case f.changedSinceScan():
			rep.ChangedFileCount++
		default:
			rep.MismatchCount++
			rep.Mismatches = append(rep.Mismatches, hashMismatch{j.ID, f.relPath, j.State.String() + " " + got.SHA256, want})
		}
	}
	if missing := len(d.inputFiles) - len(seen); missing > 0 {
		rep.MismatchCount += missing
		rep.Mismatches = append(rep.Mismatches, hashMismatch{0, fmt.Sprintf("%d files", missing), "no job", ""})
	}
	return d.showJobs(jobs, rep)
}

// printProgress prints any new notices about lost and retried attempts, and the number of finished
// jobs.
func (d *demo) printProgress() {
	for notices := d.tracker.unprintedNotices; len(notices) > 0; {
		n := 1
		for n < len(notices) && notices[n].kind == notices[0].kind && notices[n].attempt == notices[0].attempt && notices[n].agentID == notices[0].agentID {
			n++
		}
		d.setStatusLine("")
		d.printf("%s\n", noticeText(notices[:n]))
		notices = notices[n:]
	}
	d.tracker.unprintedNotices = d.tracker.unprintedNotices[:0]
	total := len(d.inputFiles)
	if d.isTerminal {
		d.setStatusLine(fmt.Sprintf("         %d of %d jobs done", d.tracker.finishedJobCount, total))
		return
	}
	// When the output is not a terminal, print a progress line only when another 25% of the jobs
	// have finished.
	if quarter := d.tracker.finishedJobCount * 4 / total; quarter > d.lastProgressQuarter {
		d.lastProgressQuarter = quarter
		d.printf("         %d of %d jobs done\n", d.tracker.finishedJobCount, total)
	}
}

// noticeText formats a group of notices as one line. All the notices must have the same kind,
// attempt number and agent.
func noticeText(notices []recoveryNotice) string {
	ids := make([]job.ID, len(notices))
	for i, n := range notices {
		ids[i] = n.jobID
	}
	jobs := "job " + formatIDRanges(ids)
	if len(ids) > 1 {
		jobs = "jobs " + formatIDRanges(ids)
	}
	first := notices[0]
	if first.kind == "rescue" {
		return fmt.Sprintf("retry    attempt %d dispatched to %s for %s", first.attempt, first.agentID, jobs)
	}
	return fmt.Sprintf("%-8s attempt %d on %s did not finish; requeued %s", first.kind, first.attempt, first.agentID, jobs)
}

// formatIDRanges formats IDs as sorted ranges, such as "1, 5-9".
func formatIDRanges(ids []job.ID) string {
	ids = slices.Sorted(slices.Values(ids))
	var parts []string
	for len(ids) > 0 {
		n := 1
		for n < len(ids) && ids[n] == ids[n-1]+1 {
			n++
		}
		part := ids[0].String()
		if n > 1 {
			part += "-" + ids[n-1].String()
		}
		parts, ids = append(parts, part), ids[n:]
	}
	return strings.Join(parts, ", ")
}

// setStatusLine overwrites the status line. It does nothing if the output is not a terminal.
func (d *demo) setStatusLine(text string) {
	if d.isTerminal {
		d.printf("\r\x1b[K%s", text)
	}
}

func (d *demo) showFiles(f *fileScanResult) {
	d.printf("files    computing the SHA-256 hash of %s in %s\n", textutil.FormatCount(len(f.files), "file"), output.Sanitize(f.root))
	if f.hitFileLimit {
		d.printf("         stopped at %s; use --max-files to include more\n", textutil.FormatCount(d.cfg.MaxFiles, "file"))
	}
	if f.tooLargeCount > 0 {
		d.printf("         skipped %s larger than %d MiB\n", textutil.FormatCount(f.tooLargeCount, "file"), maxHashedFileBytes>>20)
	}
	for i, u := range f.unreadableMessages {
		if i == 5 {
			d.printf("         and %d more\n", len(f.unreadableMessages)-i)
			break
		}
		d.printf("         skipped, cannot read %s\n", output.Sanitize(u))
	}
}

// showJobs prints a table of results for the most recent jobs and for the first few jobs that were
// retried after the agent was killed.
func (d *demo) showJobs(newestFirst []*job.Job, rep *report) error {
	rescued := make(map[job.ID]bool, len(rep.RescuedJobs))
	for _, r := range rep.RescuedJobs[:min(len(rep.RescuedJobs), rescuedJobsShown)] {
		rescued[r.Job] = true
	}
	d.printf("\n")
	t := output.NewTable(d.out, "JOB", "FILE", "BYTES", "SHA-256", "ATTEMPT", "AGENT")
	for i, j := range slices.Backward(newestFirst) {
		if !rescued[j.ID] && i >= recentJobsShown {
			continue
		}
		var res hashResult
		_ = json.Unmarshal(j.Result, &res)
		file, _ := j.Metadata.Get("file")
		t.AddRow(j.ID, truncateLeft(file, 48), res.FileSizeBytes, textutil.ValidUTF8Prefix(res.SHA256, 16), j.LatestAttemptNumber(), j.Agent)
	}
	return t.Flush()
}

// truncateLeft shortens s to n runes by replacing its beginning with an ellipsis.
func truncateLeft(s string, n int) string {
	r := []rune(s)
	if len(r) <= n {
		return s
	}
	return "…" + string(r[len(r)-n+1:])
}

func (d *demo) showReport(rep *report) {
	d.printf("\n%s finished in %s: %d results match independently computed hashes, %d differ\n", textutil.FormatCount(rep.FileCount, "job"), rep.ElapsedText, rep.MatchingHashCount, rep.MismatchCount)
	if rep.ChangedFileCount > 0 {
		d.printf("%s changed during the demo and could not be verified\n", textutil.FormatCount(rep.ChangedFileCount, "file"))
	}
	lost := 0
	for _, r := range rep.RescuedJobs {
		lost += len(r.LostAttempts)
	}
	d.printf("%s lost in the crash; %s retried on another agent, with each result recorded exactly once\n", textutil.FormatCount(lost, "attempt"), textutil.FormatCount(len(rep.RescuedJobs), "job"))
	for i, m := range rep.Mismatches {
		if i == 10 {
			d.printf("and %d more\n", len(rep.Mismatches)-i)
			break
		}
		d.printf("mismatch: job %d, %s: got %s, want %s\n", m.Job, output.Sanitize(m.File), m.Got, m.Want)
	}
}

func (d *demo) showNextSteps() {
	d.printf(`
The node is still running. Try these commands in another terminal:
  curl -s %[1]s/v1/jobs/1
  curl -s '%[1]s/v1/jobs?limit=5'
  curl -sN -H 'Accept: text/event-stream' '%[1]s/v1/events?after=0.0'
  export ORRERY_ADDR=%[1]s; orrery job show 1 --events
Docs   %[1]s/docs
Data   %[2]s (deleted when the demo exits)
Stop   Ctrl-C
`, d.nodeURL, d.tempDir)
}

// lastLines returns the last n lines of a file, or "" if the file cannot be read.
func lastLines(path string, n int) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	all := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(all[max(0, len(all)-n):], "\n")
}
