package flagtypes

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/api/job"
)

// Resources returns a repeatable flag value that adds NAME=N to *m. It also accepts a comma-separated list, which
// is how the CLI prints resources.
func Resources(m *map[string]int) pflag.Value {
	return repeatable{parser{"NAME=N", func(s string) error {
		for item := range strings.SplitSeq(s, ",") {
			name, number, _ := strings.Cut(item, "=")
			units, err := strconv.Atoi(number)
			if err != nil {
				return errors.New("must be a name and a whole number of units, such as gpu=2")
			}
			if problem := job.ValidateResource(name, units); problem != "" {
				return errors.New(problem)
			}
			if first, ok := (*m)[name]; ok && first != units {
				return fmt.Errorf("resource %s is specified twice, with different values", name)
			}

			if *m == nil {
				*m = map[string]int{}
			}
			(*m)[name] = units
		}
		return nil
	}}}
}
