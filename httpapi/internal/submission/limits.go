package submission

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func concurrencyFields(c *job.Concurrency) rest.Fields {
	return rest.Fields{
		rest.String("key", &c.Key),
		rest.String("key_from", &c.KeyFrom),
		rest.Int("limit", &c.Limit, 1, job.MaxLimitUnits),
		rest.Int("units", &c.Units, 1, job.MaxLimitUnits),
		rest.Text("when_full", &c.WhenFull),
	}
}

func rateFields(r *job.Rate) rest.Fields {
	return rest.Fields{
		rest.String("key", &r.Key),
		rest.String("key_from", &r.KeyFrom),
		rest.Int("n", &r.N, 1, job.MaxLimitUnits),
		rest.Duration("per", &r.Per),
		rest.Int("burst", &r.Burst, 1, job.MaxLimitUnits),
		rest.Int("units", &r.Units, 1, job.MaxLimitUnits),
		rest.Text("when_full", &r.WhenFull),
	}
}

// RateLimitFields returns the JSON fields of a rate limit, except for "key".
func RateLimitFields(r *job.RateLimit) rest.Fields {
	return rest.Fields{
		rest.Int("n", &r.N, 1, job.MaxLimitUnits),
		rest.Duration("per", &r.Per),
		rest.Int("burst", &r.Burst, 1, job.MaxLimitUnits),
	}
}

// decodeLimits decodes a job's list of concurrency limits or rate limits.
func decodeLimits[T any](d *rest.Decoder, p rest.FieldPath, raw []byte, fieldsOf func(*T) rest.Fields) (list []T) {
	d.ForEachElement(p, raw, "objects", job.MaxLimitKeysPerJob, func(p rest.FieldPath, raw []byte) {
		var limit T
		d.Object(p, raw, fieldsOf(&limit))
		list = append(list, limit)
	})
	return list
}
