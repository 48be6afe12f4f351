package model

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen channel.go

//msgp:replace job.Time with:int64
//msgp:limit arrays:100000 maps:100000 marshal:true

// ChannelSpec specifies where a channel sends its messages. It holds no credentials, only the names of
// secrets.
//
//apigen:public
type ChannelSpec struct {
	// Type is the kind of destination: webhook, slack, teams, pagerduty or email.
	Type string `json:"type" msg:"t"`
	// URL is the URL of a webhook. Viewers can read it, so use url_secret if it contains a credential. For PagerDuty,
	// it replaces the default endpoint, https://events.pagerduty.com/v2/enqueue.
	URL string `json:"url,omitempty" msg:"u,omitempty"`
	// URLSecret is the name of the secret that holds the URL. Slack and Teams channels require it.
	URLSecret string `json:"url_secret,omitempty" msg:"us,omitempty"`
	// SigningSecret is the name of the secret that holds a webhook's Standard Webhooks signing key.
	SigningSecret string `json:"signing_secret,omitempty" msg:"ss,omitempty"`
	// RoutingKeySecret is the name of the secret that holds a PagerDuty integration key.
	RoutingKeySecret string `json:"routing_key_secret,omitempty" msg:"rs,omitempty"`
	// SMTP is the mail server's host and port.
	SMTP string `json:"smtp,omitempty" msg:"h,omitempty"`
	// TLS is how to encrypt the SMTP connection: starttls, implicit or none. Defaults to implicit for port
	// 465, and otherwise to starttls.
	TLS string `json:"tls,omitempty" msg:"tl,omitempty"`
	// Username is the SMTP user name.
	Username string `json:"username,omitempty" msg:"un,omitempty"`
	// PasswordSecret is the name of the secret that holds the SMTP password.
	PasswordSecret string `json:"password_secret,omitempty" msg:"ps,omitempty"`
	// From is the sender's email address.
	From string `json:"from,omitempty" msg:"f,omitempty"`
	// To holds the recipients' email addresses.
	To []string `json:"to,omitempty" msg:"to,omitempty"`
}

// SecretNames returns the names of the secrets that the channel uses.
func (s *ChannelSpec) SecretNames() []string {
	names := []string{s.URLSecret, s.SigningSecret, s.RoutingKeySecret, s.PasswordSecret}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// Channel is a named destination for the messages of alerts and notify steps.
//
//apigen:public
type Channel struct {
	// Namespace is the name of the namespace. It is empty for the default namespace.
	Namespace   string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name        string `json:"name" msg:"n"`
	ChannelSpec `msg:"s"`
	UpdatedAt   job.Time `json:"updated_at" msg:"ua"`
	UpdatedBy   string   `json:"updated_by,omitempty" msg:"ub,omitempty"`
	// Rev is a number that increases with every change. It is the first part of the ETag.
	Rev uint64 `json:"revision" msg:"rv"`
}

// Key returns the channel's storage key.
func (c *Channel) Key() Key { return KeyOf(c.Namespace, c.Name) }
