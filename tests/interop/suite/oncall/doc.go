// Package oncall plays an operator who looks after two clusters. It draws commands and mishaps from a
// seed, follows the manual, pastes what the commands suggest, and checks after each step what was lost,
// and whether the operator had chosen that.
//
// ONCALL_SEED is the first seed, and ONCALL_CASES the number of cases. A failure is shrunk to a short
// script, unless ONCALL_SHRINK is 0. ONCALL_SCRIPT gives TestPlay a script to run.
package oncall
