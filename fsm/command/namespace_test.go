package command

var _ = hasSample(&SetNamespace{Name: "team-a", Description: "of team A"}, &DeleteNamespace{Name: "team-a"})
