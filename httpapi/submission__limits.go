package httpapi

import (
	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
)

var (
	concurrencyFields = []string{"key", "key_from", "limit", "units", "when_full"}
	rateFields        = []string{"key", "key_from", "n", "per", "burst", "units", "when_full"}
	paceFields        = []string{"n", "per", "burst"}
)

// whenFullSchema is job.WhenFull in the OpenAPI document.
type whenFullSchema struct{}

// Schema implements huma.SchemaProvider.
func (whenFullSchema) Schema(huma.Registry) *huma.Schema {
	var names []string
	for w := job.QueueWhenFull; w <= job.KeepNewest; w++ {
		names = append(names, w.String())
	}
	return enumSchema(names)
}

func decodeConcurrency(d *decoder, p fieldPath, raw []byte) (list []job.Concurrency) {
	d.array(p, raw, "objects", job.MaxLimitKeysPerJob, func(p fieldPath, raw []byte) {
		var c job.Concurrency
		parent := p.String()
		d.object(p, raw, concurrencyFields, func(n int, value []byte) {
			at := fieldAt(parent, concurrencyFields[n])
			switch at.name {
			case "key":
				c.Key = d.string(at, value)
			case "key_from":
				c.KeyFrom = d.string(at, value)
			case "limit":
				c.Limit = int(d.integer(at, value, 1, job.MaxUnits))
			case "units":
				c.Units = int(d.integer(at, value, 1, job.MaxUnits))
			case "when_full":
				d.unmarshalText(at, value, &c.WhenFull)
			}
		})
		list = append(list, c)
	})
	return list
}

func decodeRates(d *decoder, p fieldPath, raw []byte) (list []job.Rate) {
	d.array(p, raw, "objects", job.MaxLimitKeysPerJob, func(p fieldPath, raw []byte) {
		var r job.Rate
		var pace job.RateLimit
		parent := p.String()
		d.object(p, raw, rateFields, func(n int, value []byte) {
			at := fieldAt(parent, rateFields[n])
			switch at.name {
			case "key":
				r.Key = d.string(at, value)
			case "key_from":
				r.KeyFrom = d.string(at, value)
			case "units":
				r.Units = int(d.integer(at, value, 1, job.MaxUnits))
			case "when_full":
				d.unmarshalText(at, value, &r.WhenFull)
			default:
				decodePaceField(d, at, value, &pace)
			}
		})
		r.N, r.Per, r.Burst = pace.N, pace.Per, pace.Burst
		list = append(list, r)
	})
	return list
}

// decodePace reads a pace that stands alone.
func decodePace(d *decoder, p fieldPath, raw []byte) (pace job.RateLimit) {
	parent := p.String()
	d.object(p, raw, paceFields, func(n int, value []byte) {
		decodePaceField(d, fieldAt(parent, paceFields[n]), value, &pace)
	})
	return pace
}

func decodePaceField(d *decoder, at fieldPath, value []byte, pace *job.RateLimit) {
	switch at.name {
	case "n":
		pace.N = int(d.integer(at, value, 1, job.MaxUnits))
	case "per":
		pace.Per = d.duration(at, value, false)
	case "burst":
		pace.Burst = int(d.integer(at, value, 1, job.MaxUnits))
	}
}
