package store

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// auditFields holds the values of a resource by path, such as "template.queue". A list has several
// values, and an unset field has none.
type auditFields map[string][]string

// hiddenMark starts a value that is compared, but never recorded. It is not valid UTF-8, so no
// client can use it to hide another value.
const hiddenMark = "\xc0"

// freeTextFields names the fields in which a user may have put a credential.
var freeTextFields = []string{"description", "metadata", "reason", "url"}

// add adds a value, or each JSON field of a struct. It hides free text and all byte slices, which
// include payloads and other JSON documents.
func (f auditFields) add(path string, value any) {
	v := reflect.ValueOf(value)
	if v.IsZero() {
		return
	}

	v = reflect.Indirect(v)
	switch value := v.Interface().(type) {
	case job.Labels:
		f[path] = append(f[path], LabelPairs(value)...)
	case model.RoleBinding: // one value, because its fields have no meaning apart
		join := func(patterns []string) string { return strings.Join(patterns, " ") }
		f.add(path, fact.AuditRole.Text(value.Role, value.Namespace,
			join(value.Queues), join(value.Types), join(value.Workflows), join(value.Secrets)))
	default:
		switch v.Kind() {
		case reflect.Struct:
			f.addStruct(path, v)
		case reflect.Slice:
			f.addSlice(path, v)
		default:
			f[path] = append(f[path], fmt.Sprint(value))
		}
	}
}

func (f auditFields) addStruct(path string, v reflect.Value) {
	for i := range v.NumField() {
		field := v.Type().Field(i)
		name := jsonscan.TagName(field)
		if name == "-" || !field.IsExported() {
			continue
		}

		fieldPath := strings.Trim(path+"."+name, ".")
		f.add(fieldPath, v.Field(i).Interface())
		if values := f[fieldPath]; len(values) > 0 && slices.Contains(freeTextFields, name) {
			f[fieldPath] = []string{hiddenMark + fmt.Sprintf("%q", values)}
		}
	}
}

// addSlice adds a slice. A byte slice is one hidden value. Structs get a path for each position, such as
// "path.0", which keeps their fields together. Other elements, including role bindings, share one path.
func (f auditFields) addSlice(path string, v reflect.Value) {
	element := v.Type().Elem()
	if element == reflect.TypeFor[byte]() && v.Len() > 0 {
		f[path] = []string{hiddenMark + string(v.Bytes())}
		return
	}
	ordered := element.Kind() == reflect.Struct && element != reflect.TypeFor[model.RoleBinding]()
	for i := range v.Len() {
		if ordered {
			f.add(path+"."+strconv.Itoa(i), v.Index(i).Interface())
		} else {
			f.add(path, v.Index(i).Interface())
		}
	}
}

// changesSince returns the fields that differ from before, sorted by path.
func (f auditFields) changesSince(before auditFields) (changes []model.FieldChange) {
	paths := slices.AppendSeq(slices.Collect(maps.Keys(f)), maps.Keys(before))
	slices.Sort(paths)

	for _, path := range slices.Compact(paths) {
		change := model.FieldChange{
			Field:   path,
			Removed: valuesExcept(before[path], f[path]),
			Added:   valuesExcept(f[path], before[path]),
		}
		if len(change.Removed)+len(change.Added) > 0 {
			changes = append(changes, change)
		}
	}
	return changes
}

// valuesExcept returns the values that are not among the others, in the form in which they are recorded.
func valuesExcept(values, others []string) (rest []string) {
	others = slices.Sorted(slices.Values(others))
	for _, value := range values {
		if _, found := slices.BinarySearch(others, value); found {
			continue
		}
		if strings.HasPrefix(value, hiddenMark) {
			value = job.AuditHidden
		}
		rest = append(rest, value)
	}
	return rest
}

// splitChanges divides changes into parts of about job.MaxAuditChangeBytes, one for each audit entry. It
// always returns at least one part. A field's values may span parts, but a single value is never split.
func splitChanges(changes []model.FieldChange) (parts [][]model.FieldChange) {
	var part []model.FieldChange
	size := 0
	for _, change := range changes {
		for i, value := range slices.Concat(change.Removed, change.Added) {
			if size > 0 && size+len(value) > job.MaxAuditChangeBytes {
				parts = append(parts, part)
				part = nil
				size = 0
			}

			if i == 0 || part == nil {
				part = append(part, model.FieldChange{Field: change.Field})
				size += len(change.Field)
			}

			size += len(value) + 1
			last := &part[len(part)-1]
			if i < len(change.Removed) {
				last.Removed = append(last.Removed, value)
			} else {
				last.Added = append(last.Added, value)
			}
		}
	}
	return append(parts, part)
}
