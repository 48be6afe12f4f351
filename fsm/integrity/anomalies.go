package integrity

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Findings holds the anomalies found in a database, and corrections for its incorrect counters.
type Findings struct {
	job.AnomalyReport
	// corrections holds the functions that rewrite the incorrect counters. They are called during a
	// restore.
	corrections []func(context.Context, *sql.Tx) error
}

// restoreRepairAdvice is the suggested repair for data that can be recomputed from other rows.
const restoreRepairAdvice = "stop submitting work, then run `orrery backup FILE` and `orrery restore FILE`; the restore recomputes this data"

func (f *Findings) reportAnomaly(resource, problem, repair string) {
	f.Add(job.Anomaly{Resource: resource, Problem: record.TruncateEventDetail(problem), Repair: repair})
}

// reportIfProblem reports an anomaly in the resource that has the given key. It does nothing
// if the problem string is empty.
func (f *Findings) reportIfProblem(kind string, key model.Key, problem, repair string) {
	if problem != "" {
		namespace, name := key.Split()
		f.reportAnomaly(describeInNamespace(fmt.Sprintf("%s %.200q", kind, name), namespace), problem, repair)
	}
}

// reportIfProblemByID reports an anomaly in a job, a batch or a workflow run. It does nothing if
// the problem string is empty.
//
// The report suggests a command that deletes the resource. For example, kind="run", remove="rm" and
// id=7 produce "orrery run rm 7".
func (f *Findings) reportIfProblemByID(kind, remove, namespace string, id job.ID, problem string) {
	if problem == "" {
		return
	}

	flag := ""
	if namespace != "" {
		flag = " --namespace " + namespace
	}
	f.reportAnomaly(describeInNamespace(fmt.Sprintf("%s %d", kind, id), namespace), problem,
		fmt.Sprintf("if it is unfinished, wait for it to finish or run `orrery %s cancel %d%s`; then run `orrery %[1]s %[4]s %[2]d%[3]s`", kind, id, flag, remove))
}

func describeInNamespace(resource, namespace string) string {
	if namespace == "" {
		return resource
	}
	return fmt.Sprintf("%s in namespace %.200q", resource, namespace)
}

// Problem descriptions shared by several kinds of rows.
const (
	problemBadTimestamp = "has a timestamp that is out of range"
	problemInvalidName  = "has a name that is no longer valid"
)

// validationProblem describes the first validation error of a stored row, or returns "".
func validationProblem(fieldErrs []job.FieldError) string {
	if len(fieldErrs) == 0 {
		return ""
	}
	return "would be rejected as new input: " + fieldErrs[0].Error()
}

// problemIf returns the problem string if the condition is true, and "" otherwise.
func problemIf(found bool, problem string) string {
	if found {
		return problem
	}
	return ""
}

// addCorrection registers a correction for one row of the given table. The parameter "columns"
// lists the table's key columns, and "key" holds their values.
//
// ApplyCorrections later calls change with the row's document, or with a zero value if the row does
// not exist. If change returns true, the changed document is stored. Otherwise, the row is deleted.
func addCorrection[T any, P record.DocumentPtr[T]](f *Findings, table, columns string, key []any, change func(*T) (keep bool)) {
	f.corrections = append(f.corrections, func(ctx context.Context, tx *sql.Tx) error {
		return database.EditDoc[T, P](ctx, tx, table, columns, key, change)
	})
}

// deleteRow is a change for addCorrection that deletes the row.
func deleteRow[T any](*T) (keep bool) { return false }

// HasCorrections reports whether there are any corrections to apply.
func (f *Findings) HasCorrections() bool { return len(f.corrections) > 0 }

// ApplyCorrections applies the corrections in tx, which must be a transaction on a copy of the
// inspected database.
func (f *Findings) ApplyCorrections(ctx context.Context, tx *sql.Tx) error {
	for _, correct := range f.corrections {
		if err := correct(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

// LogAnomalies logs a warning if the report has any anomalies.
func LogAnomalies(ctx context.Context, log *slog.Logger, r job.AnomalyReport) {
	if r.Count > 0 {
		first := r.List[0]
		log.WarnContext(ctx, "the database has anomalies; run `orrery cluster verify` to list them with suggested repairs",
			obs.Count(r.Count), obs.Reason(first.Resource+" "+first.Problem))
	}
}

// allTimesInRange reports whether every time is zero or a valid timestamp.
func allTimesInRange(times ...job.Time) bool {
	for _, t := range times {
		if outside(t, 0, record.MaxTimestamp) {
			return false
		}
	}
	return true
}

// outside reports whether x is not in the inclusive range.
func outside[T cmp.Ordered](x, low, high T) bool { return x < low || x > high }

func malformedJSON(doc job.JSON) bool { return len(doc) > 0 && !doc.Valid() }
