//! Tests of routines, triggers and events.

mod events;
mod programs;
