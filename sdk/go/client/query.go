package client

import (
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// params holds query parameters by name.
type params map[string]any

// encode returns the parameters that do not have their zero value. It joins a []string with commas.
func (p params) encode() url.Values { return p.addTo(url.Values{}) }

// addTo is like encode, but sets the parameters in q and returns q.
func (p params) addTo(q url.Values) url.Values {
	for name, value := range p {
		switch v := value.(type) {
		case []string:
			value = strings.Join(v, ",")
		case time.Time:
			value = job.TimeOf(v)
		}
		if !reflect.ValueOf(value).IsZero() {
			q.Set(name, fmt.Sprint(value))
		}
	}
	return q
}

// consistency returns the value of the parameter of that name.
func consistency(linearizable bool) string {
	if linearizable {
		return "linearizable"
	}
	return ""
}
