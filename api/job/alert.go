package job

// Defaults of an [AlertSpec].
const (
	DefaultAlertGroupWait    = 10 * Second
	DefaultAlertInterval     = Minute
	DefaultAlertResolveAfter = 15 * Minute
)

const (
	// MaxAlertsPerNamespace is the maximum number of alerts in a namespace.
	MaxAlertsPerNamespace = 100
	// MaxAlertEventTypes is the maximum length of AlertSpec.Events and of AlertSpec.CustomEvents.
	MaxAlertEventTypes = 10
	// MaxAlertProblems is the number of problems that an alert tracks individually. It summarizes
	// further problems in one overflow entry per kind.
	MaxAlertProblems = 20
	// MaxAlertSubjects is the number of additional problems that an alert tracks individually if they
	// name a schedule or a workflow.
	MaxAlertSubjects = 250
	// MaxAlertDeliveries is the number of deliveries that an alert keeps.
	MaxAlertDeliveries = 20
)

// Additional values for AlertSpec.Events. They select the run.ended and batch.ended events that
// report a failure.
const (
	AlertRunFailed   = "run.failed"
	AlertBatchFailed = "batch.failed"
)

// AlertEventsMissed is the kind of the [AlertProblem] that reports a gap in the event feed.
const AlertEventsMissed = "events_missed"

// AlertEventTypes returns the valid values for AlertSpec.Events.
func AlertEventTypes() []string { return append(EventTypes(), AlertRunFailed, AlertBatchFailed) }

// States of an [AlertDelivery].
const (
	DeliveryPending   = "pending"
	DeliveryDelivered = "delivered"
	DeliveryDropped   = "dropped"
)
