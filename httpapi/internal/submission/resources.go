package submission

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// decodeResources decodes an object such as {"gpu": 2}. Admission validates the names.
func decodeResources(d *rest.Decoder, p rest.FieldPath, raw []byte) job.Resources {
	if raw[0] != '{' {
		d.AddWrongTypeError(p, `an object such as {"gpu": 2}`, raw)
		return nil
	}

	units := map[string]int{}
	count := 0
	for name, value := range jsonscan.Fields(raw) {
		count++
		if count > job.MaxResources {
			d.AddErrorf("out_of_range", p, "has more than %d entries", job.MaxResources)
			return nil
		}

		path := rest.FieldAt(p.String(), name)
		if _, duplicate := units[name]; duplicate {
			d.AddErrorf("duplicate_field", path, "appears more than once")
		}
		units[name] = int(d.Integer(path, value, 0, job.MaxResourceUnits))
	}
	return job.ResourcesOf(units)
}
