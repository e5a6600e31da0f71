# SPDX-License-Identifier: Apache-2.0
"""Helpers that several test modules share, in one module for each subject."""
import pkgutil

import pytest

# A failed assertion in a helper then shows its values, as it does in a test.
pytest.register_assert_rewrite(*(f"{__name__}.{module.name}" for module in pkgutil.iter_modules(__path__)))
