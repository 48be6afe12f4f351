package job

import (
	"fmt"
	"regexp"
)

// The types of channels.
const (
	ChannelWebhook   = "webhook"
	ChannelSlack     = "slack"
	ChannelTeams     = "teams"
	ChannelPagerDuty = "pagerduty"
	ChannelEmail     = "email"
)

// The ways to encrypt the connection of an email channel.
const (
	SMTPStartTLS    = "starttls"
	SMTPImplicitTLS = "implicit"
	SMTPNoTLS       = "none"
)

// The limits on channels.
const (
	MaxChannelNameBytes     = 63
	MaxChannelURLBytes      = 2 << 10
	MaxChannelRecipients    = 20
	MaxChannelsPerNamespace = 100
)

// ValidateChannelName describes the problem with a channel's name, or returns "" if it is valid.
func ValidateChannelName(name string) string {
	if len(name) > MaxChannelNameBytes || !channelName.MatchString(name) {
		return fmt.Sprintf("must be 1 to %d lowercase letters, digits and hyphens, and must not start with a hyphen", MaxChannelNameBytes)
	}
	return ""
}

var channelName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
