module github.com/orrery-io/orrery/api

go 1.27.0
