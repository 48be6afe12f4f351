package access

import (
	"cmp"
	"fmt"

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
func AlertViewsCluster(store AlertStore, a *model.Alert) bool {
	return a.AuthorViewsCluster && CheckAlertForCluster(store, a) == nil
}

// CheckAlert returns an error unless an alert may send messages about the namespaces that it covers.
func CheckAlert(store AlertStore, a *model.Alert) *job.Error {
	if a.AllNamespaces {
		return CheckAlertForCluster(store, a)
	}
	return checkAlertIdentity(store, a, Target{Namespace: a.Namespace})
}

// CheckAlertForCluster returns an error unless an alert's identity may view all namespaces. The same
// applies to the identities that chose the destination, because the operators of one namespace can
// change its channels.
func CheckAlertForCluster(store AlertStore, a *model.Alert) *job.Error {
	channel := store.Channel(model.KeyOf(a.Namespace, a.Channel))
	if err := checkAlertIdentity(store, a, Cluster()); err != nil || channel == nil {
		return err
	}

	destinationKey := model.KeyOf(a.Namespace, cmp.Or(channel.URLSecret, channel.RoutingKeySecret))
	if secret := store.Secret(destinationKey); secret != nil {
		involvement := "set the destination in secret " + secret.Name
		if err := checkAlertViewer(store, Cluster(), secret.UpdatedBy, involvement, "set the secret again"); err != nil {
			return err
		}
	}

	fix := "check the channel's destination, and then " + resaveAdvice("channel", a.Namespace, channel.Name)
	return checkAlertViewer(store, Cluster(), channel.UpdatedBy, "saved channel "+channel.Name, fix)
}

func checkAlertIdentity(store IdentityStore, a *model.Alert, scope Target) *job.Error {
	fix := "run the alert"
	if a.Version != 0 { // the alert has been saved
		fix = resaveAdvice("alert", a.Namespace, a.Name)
	}
	return checkAlertViewer(store, scope, a.RunAs, "is the alert's identity", fix)
}

// resaveAdvice explains how to take over an alert or a channel without losing its definition.
func resaveAdvice(noun, namespace, name string) string {
	return fmt.Sprintf("run `orrery %s set --keep-definition --namespace %s -- %s`",
		noun, model.NamespaceName(namespace), name)
}

// checkAlertViewer returns an error unless the identity may view the scope. The error states the
// identity's involvement in the alert, and the fix.
func checkAlertViewer(store IdentityStore, scope Target, identity, involvement, fix string) *job.Error {
	if Resolve(store, identity).Can(View, scope) {
		return nil
	}
	return job.Errorf(job.Forbidden, CodeDenied, "%s %s, but lacks the %q permission for %s; %s as an identity that has it",
		identity, involvement, View, scope, fix)
}
