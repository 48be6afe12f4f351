package health

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// disagreementGrace is how long the agents of a task may declare different options, as in a deployment.
const disagreementGrace = 10 * job.Minute

// checkDeclarations reports the tasks whose agents disagree, or declare options that are ignored. It names no agent, because
// a narrowed role can read the conditions.
func (c *Checker) checkDeclarations(_ context.Context, n *namespace) error {
	leader := c.currentCluster().leaderStatus
	if leader == nil {
		return errors.New("the leader's status is unknown")
	}

	for _, problem := range leader.DeclarationProblems {
		if problem.Namespace != n.storedName {
			continue
		}

		agents := textutil.FormatCount(problem.Agents, "agent")
		found := api.Condition{Severity: api.SeverityWarning, Type: problem.Type, Count: int64(problem.Agents), Since: problem.Since}
		switch {
		case problem.Error != "" && len(problem.Options) > 0:
			found.Kind = api.ConditionDeclarationInvalid
			found.Severity = api.SeverityInfo // the jobs that the task's own SDK enqueues are not affected
			found.Error = textutil.SingleLine(problem.Error)
			found.Cause = fmt.Sprintf("Task %s declares %s, which the roles of %s do not cover. New jobs get only its other options.",
				problem.Type, strings.Join(problem.Options, " and "), agents)
			found.Fix = "Set that option in each job that is submitted by name, because the job fails otherwise. Or extend the agents' roles."
		case problem.Error != "":
			found.Kind = api.ConditionDeclarationInvalid
			found.Error = textutil.SingleLine(problem.Error)
			found.Cause = fmt.Sprintf("The options of task %s on %s cannot be stored, so new jobs do not get them.", problem.Type, agents)
			found.Fix = "Correct the cause that the error names. The leader's log names one of the agents."
		case n.now.Sub(problem.Since) >= disagreementGrace:
			found.Kind = api.ConditionDeclarationsDiffer
			found.Queue = problem.Queue
			found.Cause = fmt.Sprintf("The agents of task %s in queue %s disagree about %s. New jobs do not get the values of %s.",
				problem.Type, problem.Queue, strings.Join(problem.Options, ", "), agents)
			setFix(&found, "Finish the deployment, or stop the agents that run another version. List them with %s.",
				n.command(job.ActionListAgents.Action()))
		default:
			continue
		}
		n.add(found)
	}
	return nil
}

// checkIgnoredOptions reports the schedules whose latest job could not take an option that its task declares.
func (c *Checker) checkIgnoredOptions(_ context.Context, n *namespace) error {
	for _, s := range n.schedules {
		if task := s.Template.Task; task == nil || task.Unusable == 0 || !s.Active() {
			continue
		}

		found := newScheduleCondition(api.ConditionScheduleIgnoresOption, s)
		found.Queue = scheduleQueue(c.cfg.Machine, s)
		found.Cause = fmt.Sprintf("The jobs of schedule %s run without %s, which task %s declares, because their payload or options do not allow it.",
			s.Name, strings.Join(s.Template.Task.Unusable.Names(), " and "), s.Template.Type)
		setFix(&found, "Add the fields that the option needs to the schedule's payload, or set the option in its template. See it with %s.",
			scheduleCommand(job.ActionShowSchedule, s))
		n.add(found)
	}
	return nil
}
