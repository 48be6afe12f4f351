package tasktest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

// A test in server/servertest compares these checks with those of a node.

func validateSubmission(s *api.Submission) error {
	text, _ := s.Payload.(json.RawMessage)
	if size := len(text) + len(s.PayloadBytes); size > job.MaxPayloadBytes {
		return fmt.Errorf("payload is %d bytes; the limit is %d; %s", size, job.MaxPayloadBytes, job.LargeDataHint)
	}
	if depth := job.JSON(text).Depth(); depth > job.MaxJSONDepth {
		return fmt.Errorf("payload is nested %d levels deep; the limit is %d", depth, job.MaxJSONDepth)
	}
	if errs := validate.Labels("metadata", job.LabelsOf(s.Metadata)); len(errs) > 0 {
		return fmt.Errorf("%s %s", errs[0].Pointer, errs[0].Detail)
	}
	return cmp.Or(validateName("type", s.Type), validateName("queue", cmp.Or(s.Queue, job.DefaultQueue)), validateFields(reflect.ValueOf(*s)))
}

func validateSchedule(name string, s *api.ScheduleDefinition) error {
	if err := cmp.Or(validateName("name", name), validateFields(reflect.ValueOf(*s))); err != nil {
		return err
	}
	_, err := cron.New(cron.Config{
		Expressions: s.Expressions,
		Zone:        s.Timezone,
		HashKey:     name,
		Start:       s.Start,
		End:         s.End,
		Exclude:     s.Exclude,
	})
	if err != nil || s.Workflow != "" {
		return err
	}
	for _, f := range api.SubmissionFields() {
		if f.NotInTemplate && !reflect.ValueOf(s.Template).FieldByIndex(f.Field.Index).IsZero() {
			return fmt.Errorf("the job of a schedule cannot set %s", f.Name)
		}
	}
	return validateSubmission((*api.Submission)(&s.Template))
}

func validateName(field, name string) error {
	if problem := job.ValidateName(name); problem != "" {
		return fmt.Errorf("%s %s", field, problem)
	}
	return nil
}

// validateFields enforces the bounds in a request struct's tags, which also define the OpenAPI document.
func validateFields(request reflect.Value) error {
	for f, v := range request.Fields() {
		if !f.IsExported() || v.IsZero() {
			continue
		}
		if err := validateField(f.Tag, reflect.Indirect(v)); err != nil {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			return fmt.Errorf("%s %w", name, err)
		}
	}
	return nil
}

func validateField(tag reflect.StructTag, v reflect.Value) error {
	switch d, isDuration := reflect.TypeAssert[time.Duration](v); {
	case isDuration && (d < 0 || d.Milliseconds() > int64(job.MaxDuration)):
		return fmt.Errorf("is %s; it must be 0 to %s", d, job.MaxDuration)
	case v.Kind() == reflect.Struct:
		return validateFields(v)
	case v.Kind() == reflect.String, v.Kind() == reflect.Slice:
		return validateRange("length is", float64(v.Len()), "", cmp.Or(tag.Get("maxLength"), tag.Get("maxItems")))
	case v.CanInt():
		return validateRange("is", float64(v.Int()), tag.Get("minimum"), tag.Get("maximum"))
	case v.CanFloat():
		return validateRange("is", v.Float(), tag.Get("minimum"), tag.Get("maximum"))
	}
	return nil
}

// validateRange ignores an empty bound.
func validateRange(prefix string, n float64, minimum, maximum string) error {
	if bound, err := strconv.ParseFloat(minimum, 64); err == nil && n < bound {
		return fmt.Errorf("%s %v; it must be at least %s", prefix, n, minimum)
	}
	if bound, err := strconv.ParseFloat(maximum, 64); err == nil && n > bound {
		return fmt.Errorf("%s %v; the limit is %s", prefix, n, maximum)
	}
	return nil
}
