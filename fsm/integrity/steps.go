package integrity

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

// stepRowTotal is the size of a job's rows in job_steps and job_children.
type stepRowTotal struct {
	job   job.ID
	bytes int
}

const sqlStepRows = "SELECT job, step, 0, doc FROM job_steps UNION ALL SELECT job, step, 1, doc FROM job_children ORDER BY 1"

// checkStepRows compares the size of each job's step and child rows with the size that the job records. It
// must run after checkJobs.
func (c *checker) checkStepRows(ctx context.Context, v *dbView) error {
	var total stepRowTotal
	startJob := func(id job.ID) {
		if total.bytes > 0 {
			c.balance.SubtractStepRows(total.job, total.bytes)
		}
		total = stepRowTotal{job: id}
	}

	err := v.forEachRow(ctx, sqlStepRows, func(r database.RowScanner) error {
		var id job.ID
		var name string
		var isChild bool
		doc, err := r.ScanDoc(&id, &name, &isChild)
		if err != nil {
			return err
		}

		if id != total.job {
			startJob(id)
		}
		if isChild {
			child, err := record.DecodeDoc[jobcodec.Child](doc)
			total.bytes += record.StoredChildSize(name, (*job.Child)(child))
			return err
		}
		step, err := record.DecodeDoc[jobcodec.Step](doc)
		if err == nil {
			total.bytes += model.StepSize((*job.Step)(step))
		}
		return err
	})

	startJob(0) // subtracts the last job
	if err == nil && c.balance.StepRows != 0 {
		return errors.New("the stored steps and children do not match their jobs")
	}
	return err
}
