"""A missing or old tool skips a test, or fails it where all tools are required."""

import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import tools


class Tools(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, {"PATH": str(self.folder)}, clear=True))
        self.enterContext(mock.patch("sys.path", [str(self.folder)]))
        (self.folder / "pins").write_text("Sample-Kit==1.10.0\n")
        self.enterContext(mock.patch.object(tools, "PIN_FILES", [self.folder / "pins"]))

    def install(self, version: str) -> None:
        (self.folder / "sample_kit.py").write_text("ANSWER = 42\n")
        (self.folder / "sample_kit-0.dist-info").mkdir()
        (self.folder / "sample_kit-0.dist-info/METADATA").write_text(f"Name: sample-kit\nVersion: {version}\n")

    def test_a_program_is_found_on_the_path(self) -> None:
        self.assertRaisesRegex(unittest.SkipTest, "sample is not installed", tools.program, "sample")
        (self.folder / "sample").touch(0o755)
        self.assertEqual(tools.program("sample"), str(self.folder / "sample"))

    def test_a_missing_package_skips(self) -> None:
        self.assertRaisesRegex(unittest.SkipTest, "sample-kit is not installed", tools.module, "sample_kit")

    def test_an_old_package_skips(self) -> None:
        self.install("1.9.7")
        self.assertRaisesRegex(unittest.SkipTest, "is 1.9.7, and the test needs 1.10.0", tools.module, "sample_kit")

    def test_the_pinned_version_is_imported(self) -> None:
        self.install("1.10.0")
        try:
            self.assertEqual(tools.module("sample_kit").ANSWER, 42)
        except unittest.SkipTest as reason:
            self.fail(reason)

    def test_a_package_that_ci_lacks_is_an_error(self) -> None:
        self.assertRaisesRegex(LookupError, "CI does not install other", tools.module, "other")

    def test_a_required_tool_fails(self) -> None:
        os.environ["RECKONER_REQUIRE_TOOLS"] = "1"
        for find in [tools.program, tools.module]:
            with self.assertRaises((AssertionError, unittest.SkipTest)) as raised:
                find("sample_kit")
            self.assertIsInstance(raised.exception, AssertionError)
