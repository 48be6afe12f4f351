package httpapi

import (
	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
)

var (
	concurrencyNames = []string{"key", "key_from", "limit", "units", "when_full"}
	rateNames        = []string{"key", "key_from", "n", "per", "burst", "units", "when_full"}
	paceNames        = []string{"n", "per", "burst"}
)

// whenFullText is job.WhenFull in the OpenAPI document.
type whenFullText struct{}

// Schema implements huma.SchemaProvider.
func (whenFullText) Schema(huma.Registry) *huma.Schema {
	var names []string
	for w := job.QueueWhenFull; w <= job.KeepNewest; w++ {
		names = append(names, w.String())
	}
	return oneOf(names)
}

func decodeConcurrency(d *decoder, p path, raw []byte) (list []job.Concurrency) {
	d.list(p, raw, "objects", job.MaxLimitKeysPerJob, func(p path, raw []byte) {
		var c job.Concurrency
		parent := p.String()
		d.object(p, raw, concurrencyNames, func(n int, value []byte) {
			at := path{parent, concurrencyNames[n]}
			switch at.name {
			case "key":
				c.Key = d.text(at, value)
			case "key_from":
				c.KeyFrom = d.text(at, value)
			case "limit":
				c.Limit = int(d.number(at, value, 1, job.MaxUnits))
			case "units":
				c.Units = int(d.number(at, value, 1, job.MaxUnits))
			case "when_full":
				d.parse(at, value, &c.WhenFull)
			}
		})
		list = append(list, c)
	})
	return list
}

func decodeRates(d *decoder, p path, raw []byte) (list []job.Rate) {
	d.list(p, raw, "objects", job.MaxLimitKeysPerJob, func(p path, raw []byte) {
		var r job.Rate
		var pace job.RateLimit
		parent := p.String()
		d.object(p, raw, rateNames, func(n int, value []byte) {
			at := path{parent, rateNames[n]}
			switch at.name {
			case "key":
				r.Key = d.text(at, value)
			case "key_from":
				r.KeyFrom = d.text(at, value)
			case "units":
				r.Units = int(d.number(at, value, 1, job.MaxUnits))
			case "when_full":
				d.parse(at, value, &r.WhenFull)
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
func decodePace(d *decoder, p path, raw []byte) (pace job.RateLimit) {
	parent := p.String()
	d.object(p, raw, paceNames, func(n int, value []byte) {
		decodePaceField(d, path{parent, paceNames[n]}, value, &pace)
	})
	return pace
}

func decodePaceField(d *decoder, at path, value []byte, pace *job.RateLimit) {
	switch at.name {
	case "n":
		pace.N = int(d.number(at, value, 1, job.MaxUnits))
	case "per":
		pace.Per = d.duration(at, value, false)
	case "burst":
		pace.Burst = int(d.number(at, value, 1, job.MaxUnits))
	}
}
