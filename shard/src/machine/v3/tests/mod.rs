//! Tests of plain customers.

mod packed_row_test;
mod plain_test;
mod v1_test;
