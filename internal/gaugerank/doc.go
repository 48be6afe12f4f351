// Package gaugerank ranks agents for the placement strategies lowest and highest, for both jobs and calls.
//
// A gauge does not show the work that was placed after it was read, so a burst would all go to one agent.
// Each unreported job or call therefore worsens its agent's rank by a quarter of the largest reading. Agents
// with similar readings share a burst, and a much better agent still gets the first four requests.
package gaugerank
