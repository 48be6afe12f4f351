package wording

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// filters format the arguments in a template. See message.
var filters = map[string]func(string) string{
	"identity":  func(name string) string { return cmp.Or(name, "an anonymous client") },
	"if":        func(string) string { return "" }, // the argument only selects an optional clause
	"namespace": model.NamespaceName,
	"none":      noneIfZero,
	"patterns":  func(list string) string { return fmt.Sprintf("%.200q", strings.Fields(list)) },
	"quote":     strconv.Quote,
	"remedy":    func(quota string) string { return quotaRemedies[quota] },
	"role":      func(permission string) string { return cmp.Or(narrowestRoles[permission], permission) },
	"s":         pluralSuffix,
	"shell":     shellWord,
	"state":     textutil.StatePhrase,
	"step":      model.DescribeStep,
}

var quotaRemedies = map[string]string{
	job.QuotaAgents:               "stop another agent",
	job.QuotaPendingJobs:          "wait for jobs to start, cancel some, or roll back undecided sagas",
	job.QuotaResidentBytes:        "delete unused schedules, job types, queues and agents",
	job.QuotaStoredBytes:          "delete finished jobs and runs, or shorten their retention",
	job.QuotaStreams:              "close some streams, calls or waiting requests, or use another node",
	job.QuotaSubmissionsPerMinute: "submit more slowly",
	job.QuotaUnfinishedRuns:       "wait for runs to finish, or cancel some",
}

func noneIfZero(value string) string {
	if value == "" || value == "0" {
		return "none"
	}
	return value
}

func pluralSuffix(count string) string {
	if count == "1" {
		return ""
	}
	return "s"
}
