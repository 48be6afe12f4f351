package submission

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func concurrencyFields(c *job.Concurrency) rest.Fields {
	return rest.Fields{
		rest.StringField("key", &c.Key),
		rest.StringField("key_from", &c.KeyFrom),
		rest.IntField("limit", &c.Limit, 1, job.MaxLimitUnits),
		rest.IntField("units", &c.Units, 1, job.MaxLimitUnits),
		rest.TextField("when_full", &c.WhenFull),
	}
}

func rateFields(r *job.Rate) rest.Fields {
	return rest.Fields{
		rest.StringField("key", &r.Key),
		rest.StringField("key_from", &r.KeyFrom),
		rest.IntField("n", &r.N, 1, job.MaxLimitUnits),
		rest.DurationField("per", &r.Per),
		rest.IntField("burst", &r.Burst, 1, job.MaxLimitUnits),
		rest.IntField("units", &r.Units, 1, job.MaxLimitUnits),
		rest.TextField("when_full", &r.WhenFull),
	}
}

// RateLimitFields returns the JSON fields of a rate limit, except for "key".
func RateLimitFields(r *job.RateLimit) rest.Fields {
	return rest.Fields{
		rest.IntField("n", &r.N, 1, job.MaxLimitUnits),
		rest.DurationField("per", &r.Per),
		rest.IntField("burst", &r.Burst, 1, job.MaxLimitUnits),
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
