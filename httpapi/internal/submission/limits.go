package submission

import (
	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

var (
	concurrencyFields = []string{"key", "key_from", "limit", "units", "when_full"}
	rateFields        = []string{"key", "key_from", "n", "per", "burst", "units", "when_full"}
	paceFields        = []string{"n", "per", "burst"}
)

// WhenFullSchema is job.WhenFull in the OpenAPI document.
type WhenFullSchema struct{}

// Schema implements huma.SchemaProvider.
func (WhenFullSchema) Schema(huma.Registry) *huma.Schema {
	var names []string
	for w := job.QueueWhenFull; w <= job.KeepNewest; w++ {
		names = append(names, w.String())
	}
	return rest.EnumSchema(names)
}

func decodeConcurrency(d *rest.Decoder, p rest.FieldPath, raw []byte) (list []job.Concurrency) {
	d.Array(p, raw, "objects", job.MaxLimitKeysPerJob, func(p rest.FieldPath, raw []byte) {
		var c job.Concurrency
		parent := p.String()
		d.Object(p, raw, concurrencyFields, func(n int, value []byte) {
			at := rest.FieldAt(parent, concurrencyFields[n])
			switch at.Name {
			case "key":
				c.Key = d.String(at, value)
			case "key_from":
				c.KeyFrom = d.String(at, value)
			case "limit":
				c.Limit = int(d.Integer(at, value, 1, job.MaxUnits))
			case "units":
				c.Units = int(d.Integer(at, value, 1, job.MaxUnits))
			case "when_full":
				d.ParseText(at, value, &c.WhenFull)
			}
		})
		list = append(list, c)
	})
	return list
}

func decodeRates(d *rest.Decoder, p rest.FieldPath, raw []byte) (list []job.Rate) {
	d.Array(p, raw, "objects", job.MaxLimitKeysPerJob, func(p rest.FieldPath, raw []byte) {
		var r job.Rate
		var pace job.RateLimit
		parent := p.String()
		d.Object(p, raw, rateFields, func(n int, value []byte) {
			at := rest.FieldAt(parent, rateFields[n])
			switch at.Name {
			case "key":
				r.Key = d.String(at, value)
			case "key_from":
				r.KeyFrom = d.String(at, value)
			case "units":
				r.Units = int(d.Integer(at, value, 1, job.MaxUnits))
			case "when_full":
				d.ParseText(at, value, &r.WhenFull)
			default:
				decodePaceField(d, at, value, &pace)
			}
		})
		r.N, r.Per, r.Burst = pace.N, pace.Per, pace.Burst
		list = append(list, r)
	})
	return list
}

// DecodePace decodes a rate limit without a key.
func DecodePace(d *rest.Decoder, p rest.FieldPath, raw []byte) (pace job.RateLimit) {
	parent := p.String()
	d.Object(p, raw, paceFields, func(n int, value []byte) {
		decodePaceField(d, rest.FieldAt(parent, paceFields[n]), value, &pace)
	})
	return pace
}

func decodePaceField(d *rest.Decoder, at rest.FieldPath, value []byte, pace *job.RateLimit) {
	switch at.Name {
	case "n":
		pace.N = int(d.Integer(at, value, 1, job.MaxUnits))
	case "per":
		pace.Per = d.Duration(at, value, false)
	case "burst":
		pace.Burst = int(d.Integer(at, value, 1, job.MaxUnits))
	}
}
