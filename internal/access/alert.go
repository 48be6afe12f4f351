package access

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// AlertStore looks up the rows that decide what an alert may send. *fsm.Machine implements it.
type AlertStore interface {
	IdentityStore
	Channel(model.Key) *model.Channel
	Secret(model.Key) *model.Secret
}

// AlertViewsCluster reports whether an alert may report on the cluster and its nodes.
func AlertViewsCluster(store IdentityStore, a *model.Alert) bool {
	return a.AuthorViewsCluster && Resolve(store, a.RunAs).Can(View, Cluster())
}

// CheckAlert returns an error unless an alert may send messages. Its identity must be allowed to view
// everything that the alert covers. If it covers all namespaces, the same applies to the identities that
// chose the destination, because the operators of one namespace can change its channels.
func CheckAlert(store AlertStore, a *model.Alert) *job.Error {
	scope := Target{Namespace: a.Namespace}
	if a.AllNamespaces {
		scope = Cluster()
	}
	check := func(identity, role, fix string) *job.Error {
		if Resolve(store, identity).Can(View, scope) {
			return nil
		}
		return job.Errorf(job.Forbidden, CodeDenied, "%s %s, but lacks the %q permission for %s; %s as an identity that has it", identity, role, View, scope, fix)
	}
	err := check(a.RunAs, "is the alert's identity", "set the alert")
	channel := store.Channel(model.KeyOf(a.Namespace, a.Channel))
	if err != nil || !a.AllNamespaces || channel == nil {
		return err
	}
	if url := store.Secret(model.KeyOf(a.Namespace, channel.URLSecret)); url != nil {
		if err := check(url.UpdatedBy, "set the URL in secret "+url.Name, "set the secret again"); err != nil {
			return err
		}
	}
	return check(channel.UpdatedBy, "saved channel "+channel.Name, "check the channel and set it again")
}
