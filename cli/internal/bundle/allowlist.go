package bundle

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
)

// omitted replaces a value that no allowlist names. The field remains, because its presence is often
// a symptom, as with a member's disk_problem.
const omitted = "[omitted]"

// An allowlist maps the path of a JSON object to the space-separated names of the fields whose
// values are copied. Arrays do not add to the path.
type allowlist map[string]string

var (
	clusterFields = allowlist{
		"":                    "cluster_id version cluster_version node leader state term commit applied synced snapshot log_first log_last last_contact awaiting_snapshot",
		"/installing":         "bytes size",
		"/upgrade":            "version cluster_version pending",
		"/servers":            "id address voter",
		"/members":            "id address voter leader version tzdata_version max_cluster_version alive last_contact stale applied lag slow_disk draining state",
		"/members/installing": "bytes size",
		"/members/memory":     "limit used full",
	}
	healthFields = allowlist{
		"":            "status checked_at unchecked",
		"/conditions": "kind severity reason node job run count merged since count_is_lower_bound disk_free_bytes certificate_expiry",
	}
	// Every setting is a duration, a size or a count.
	settingsFields = allowlist{"": "revision", "/settings": "name value default overridden unit range"}

	// metricLabels lists the labels whose values are constants in Orrery's code. The label "kind" is
	// constant only in health metrics. Elsewhere, a handler can choose it.
	metricLabels = strings.Fields("action counter direction method outcome pool protocol reason result route severity state status")
)

func (a allowlist) filterJSON(body []byte) ([]byte, error) {
	var object map[string]any
	if err := jsonvalue.NewNumberDecoder(body).Decode(&object); err != nil {
		return nil, err
	}
	return marshal(a.filter(object, "", false))
}

// filter replaces the unlisted parts of the value at path. An object is kept if its path has an entry in
// the allowlist. A scalar is kept if listed is set, which means that the entry of the enclosing object names
// its field. Objects and arrays are modified in place.
func (a allowlist) filter(value any, path string, listed bool) any {
	switch v := value.(type) {
	case map[string]any:
		fields, ok := a[path]
		if !ok {
			return omitted
		}
		names := strings.Fields(fields)
		for name := range v {
			v[name] = a.filter(v[name], path+"/"+name, slices.Contains(names, name))
		}
	case []any:
		for i := range v {
			v[i] = a.filter(v[i], path, listed)
		}
	default:
		if !listed {
			return omitted
		}
	}
	return value
}

// aliases numbers the names that users have chosen, so that series stay distinct and can be compared
// across nodes. Unlike a hash, a number cannot be used to confirm a guess.
type aliases map[string]string

// of returns the alias for name. "_other" is kept, because it is Orrery's own label value for the queues and
// types that exceed the label limit.
func (a aliases) of(name string) string {
	if name == "" || name == "_other" {
		return name
	}
	if a[name] == "" {
		a[name] = fmt.Sprintf("name-%d", len(a)+1)
	}
	return a[name]
}

// filterMetrics replaces the values of unlisted labels with aliases.
func (a aliases) filterMetrics(body []byte) ([]byte, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	var filtered bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(families)) {
		for _, series := range families[name].GetMetric() {
			for _, label := range series.GetLabel() {
				if !isConstantLabel(name, label.GetName()) {
					label.Value = new(a.of(label.GetValue()))
				}
			}
		}
		if _, err := expfmt.MetricFamilyToText(&filtered, families[name]); err != nil {
			return nil, err
		}
	}
	return filtered.Bytes(), nil
}

func isConstantLabel(metric, label string) bool {
	isConditionKind := label == "kind" && strings.HasPrefix(metric, "orrery_health_")
	return slices.Contains(metricLabels, label) || metric == "go_info" || isConditionKind
}
