// Package imports tests quorate import against real ActiveMQ brokers. The tests need Java and Maven, and run
// with `make import-stores` and `make import-bench`.
package imports
