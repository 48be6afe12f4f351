package tasktest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

// The functions in this file repeat a node's checks of a request, so that a test fails for a job that a node
// would reject. A test in server/servertest checks that the two agree.

func validateSubmission(submission *api.Submission) error {
	text, _ := submission.Payload.(json.RawMessage)
	if size := len(text) + len(submission.PayloadBytes); size > job.MaxPayloadBytes {
		return fmt.Errorf("payload is %d bytes; the limit is %d; %s", size, job.MaxPayloadBytes, job.LargeDataHint)
	}
	if depth := job.JSON(text).Depth(); depth > job.MaxJSONDepth {
		return fmt.Errorf("payload is nested %d levels deep; the limit is %d", depth, job.MaxJSONDepth)
	}
	if errs := validate.Labels("metadata", job.LabelsOf(submission.Metadata)); len(errs) > 0 {
		return fmt.Errorf("%s %s", errs[0].Pointer, errs[0].Detail)
	}
	return cmp.Or(
		validateName("type", submission.Type),
		validateName("queue", cmp.Or(submission.Queue, job.DefaultQueue)),
		validateFields(reflect.ValueOf(*submission)),
	)
}

func validateSchedule(name string, schedule *api.ScheduleDefinition) error {
	if err := cmp.Or(validateName("name", name), validateFields(reflect.ValueOf(*schedule))); err != nil {
		return err
	}

	_, err := cron.New(cron.Config{
		Expressions: schedule.Expressions,
		Zone:        schedule.Timezone,
		HashKey:     name,
		Start:       schedule.Start,
		End:         schedule.End,
		Exclude:     schedule.Exclude,
	})
	if err != nil {
		return err
	}
	if schedule.Workflow != "" {
		return nil // the schedule has no job to check
	}

	for _, field := range api.SubmissionFields() {
		if field.NotInTemplate && !reflect.ValueOf(schedule.Template).FieldByIndex(field.Field.Index).IsZero() {
			return fmt.Errorf("the job of a schedule cannot set %s", field.Name)
		}
	}
	return validateSubmission((*api.Submission)(&schedule.Template))
}

func validateName(field, name string) error {
	if problem := job.ValidateName(name); problem != "" {
		return fmt.Errorf("%s %s", field, problem)
	}
	return nil
}

// validateFields enforces the bounds in a request struct's tags, which also define the OpenAPI document.
func validateFields(request reflect.Value) error {
	for field, value := range request.Fields() {
		if !field.IsExported() || value.IsZero() {
			continue
		}
		if err := validateField(field.Tag, reflect.Indirect(value)); err != nil {
			name := jsonscan.TagName(field)
			return fmt.Errorf("%s %w", name, err)
		}
	}
	return nil
}

func validateField(tag reflect.StructTag, value reflect.Value) error {
	duration, isDuration := reflect.TypeAssert[time.Duration](value)
	switch {
	case isDuration && (duration < 0 || duration.Milliseconds() > int64(job.MaxDuration)):
		return fmt.Errorf("is %s; it must be 0 to %s", duration, job.MaxDuration)
	case value.Kind() == reflect.Struct:
		return validateFields(value)
	case value.Kind() == reflect.String, value.Kind() == reflect.Slice:
		return validateRange("length is", float64(value.Len()), "", cmp.Or(tag.Get("maxLength"), tag.Get("maxItems")))
	case value.CanInt():
		return validateRange("is", float64(value.Int()), tag.Get("minimum"), tag.Get("maximum"))
	case value.CanFloat():
		return validateRange("is", value.Float(), tag.Get("minimum"), tag.Get("maximum"))
	}
	return nil
}

// validateRange checks n against the bounds from a struct tag. An empty bound does not apply.
func validateRange(prefix string, n float64, minimum, maximum string) error {
	if bound, err := strconv.ParseFloat(minimum, 64); err == nil && n < bound {
		return fmt.Errorf("%s %v; it must be at least %s", prefix, n, minimum)
	}
	if bound, err := strconv.ParseFloat(maximum, 64); err == nil && n > bound {
		return fmt.Errorf("%s %v; the limit is %s", prefix, n, maximum)
	}
	return nil
}
