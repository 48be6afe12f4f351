package job

// Anomaly is stored data that is readable but breaks a rule. Examples are a row that validation
// would reject if it were submitted now, and a counter that does not match the actual number of
// rows. Unlike corruption, an anomaly never prevents a backup, verification or restore.
type Anomaly struct {
	// Resource is the affected data, such as job 42.
	Resource string `json:"resource"`
	// Problem is the validation check that the data fails.
	Problem string `json:"problem"`
	// Repair is how to remove the anomaly.
	Repair string `json:"repair"`
}

// maxListedAnomalies is the maximum number of anomalies that a report lists.
const maxListedAnomalies = 100

// AnomalyReport holds the anomalies that were found in a database. The zero value has none.
type AnomalyReport struct {
	// Count is the total number of anomalies.
	Count int `json:"count"`
	// List holds the first 100 anomalies.
	List []Anomaly `json:"list,omitempty"`
}

// Add records an anomaly.
func (r *AnomalyReport) Add(a Anomaly) {
	r.Count++
	if len(r.List) < maxListedAnomalies {
		r.List = append(r.List, a)
	}
}
