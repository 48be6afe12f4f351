// Package automation contains only tests of the repository's own automation. They check that:
//   - a GitHub workflow runs every step of scripts/check.sh, every script and every test file outside Go
//   - a release waits for all of them, and pushes its tags together before it publishes
//   - Dependabot covers every module and package
//   - `make test-long` resumes
package automation
