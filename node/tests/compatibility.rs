//! Runs the tests of `tests/compatibility` against this build: data and programs of the releases, and deployment.

#[path = "python/unittest.rs"]
mod unittest;

fn run(module: &str) {
    unittest::run("compatibility", module);
}

#[test]
fn the_data_of_every_release_opens_and_its_bills_verify() {
    run("test_releases");
}

#[test]
fn the_data_of_release_db8d293_is_recognised_and_left_alone() {
    run("test_db8d293");
}

#[test]
fn probes_reflection_and_the_demo_answer() {
    run("test_deployment");
}

#[test]
fn missing_tools_skip_or_fail_python_tests() {
    unittest::run("support", "test_tools");
}

#[test]
fn the_names_in_the_last_releases_docs_are_offered() {
    run("test_interfaces");
}
