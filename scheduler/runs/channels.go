package runs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// ResolveChannel returns the current definition of a channel that is about to receive a message.
//
// An SMTP password or routing key goes to a host that the channel's author chose. The author must therefore still be
// allowed to use that secret. Otherwise, a former operator would receive each new password.
func ResolveChannel(machine *fsm.Machine, namespace, name string) (*model.Channel, *job.Error) {
	channel := machine.Channel(model.KeyOf(namespace, name))
	if channel == nil {
		return nil, wording.Error(fact.ChannelNotFound.Reject(name))
	}

	sendsSecret := channel.PasswordSecret != "" || channel.RoutingKeySecret != "" && channel.URL != ""
	if sendsSecret && !access.Resolve(machine, channel.UpdatedBy).Can(access.Operate, access.Target{Namespace: namespace}) {
		return nil, job.Errorf(job.Conflict, "channel_author_denied",
			"channel %s was saved by %s, who may no longer use its secret; check its destination and save the channel again with --keep-definition", name, channel.UpdatedBy)
	}
	return channel, nil
}
