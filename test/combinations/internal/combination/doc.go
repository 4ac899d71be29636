// Package combination tests that no message is lost when features are combined.
//
// A [Generator] chooses a value for each feature and turns the choice into a [Scenario]: settings
// and a list of steps. A [Runner] starts brokers for the scenario, performs the steps with real
// clients, and drains every queue and subscription. Package history compares the expected copies of
// each message with those that the clients received, and each violation becomes a [Finding]. [Shrink]
// reduces a failing scenario, and [Search] does all of this for many scenarios at once.
//
// Every step is allowed in every state. A step that does not apply does nothing, so any subset of a
// scenario's steps is a scenario. Timing decides which states a run reaches, but not whether it
// passes: an outcome that a client cannot determine is recorded as unknown.
//
// docs/dev/combinations.md describes how to run the test.
package combination
