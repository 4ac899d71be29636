// Package imports tests quorate import against real ActiveMQ brokers. The tests need Java and Maven, and run
// with `make suite NAME=import` and `make bench NAME=import`.
package imports
