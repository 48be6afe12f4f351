package integrity

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

func (c *checker) checkAlerts(ctx context.Context, v *dbView) error {
	channels := map[model.Key]bool{}
	err := database.EachNamedDoc(ctx, v, "channels", func(key model.Key, _ *model.Channel) error {
		channels[key] = true
		return nil
	})
	if err != nil {
		return err
	}

	return database.EachNamedDoc(ctx, v, "alerts", func(key model.Key, alert *model.Alert) error {
		if alert.Key() != key || alert.State.Cursor > c.lastLogIndex {
			return fmt.Errorf("alert %.40q does not match its key or has a cursor beyond the last log entry", key)
		}
		for i := range alert.State.Deliveries {
			d := &alert.State.Deliveries[i]
			isSendable := i == 0 && len(d.Problems) > 0 && d.Attempts >= 0
			if d.State == job.DeliveryPending && !isSendable {
				return fmt.Errorf("alert %.40q has an invalid pending delivery", key)
			}
		}

		if !channels[model.KeyOf(alert.Namespace, alert.Channel)] {
			c.reportIfProblem("alert", key, "sends to a channel that does not exist", "create the channel with `orrery channel set`")
		}
		return nil
	})
}
