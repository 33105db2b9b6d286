# SPDX-License-Identifier: Apache-2.0
"""vLLM's --load-format curvine. vLLM calls register() in each of its processes, also when another format is used."""
import dataclasses
import time
from collections.abc import Iterator
from typing import Any


def register() -> None:
    from vllm.model_executor.model_loader import register_model_loader
    from vllm.model_executor.model_loader.default_loader import DefaultModelLoader
    from vllm.model_executor.model_loader.ep_weight_filter import should_skip_weight
    from vllm.platforms import current_platform

    from . import safetensors

    class CurvineModelLoader(DefaultModelLoader):  # type: ignore[misc]
        """Only the source of the weights is ours, so vLLM still checks that none is missing."""

        def __init__(self, load_config: Any) -> None:
            super().__init__(dataclasses.replace(load_config, load_format="auto"))

        def download_model(self, model_config: Any) -> None:
            """The weights are read where they are."""

        def get_all_weights(self, model_config: Any, model: Any) -> Iterator[tuple[str, Any]]:
            if getattr(model, "secondary_weights", None) or getattr(model, "allow_patterns_overrides", None):
                yield from super().get_all_weights(model_config, model)  # such a model chooses its files itself
            else:
                self.counter_before_loading_weights = time.perf_counter()  # vLLM logs the time since then
                yield from safetensors.tensors(model_config.model, "cuda" if current_platform.is_cuda_alike() else "cpu",
                                               select=lambda name, _: None if should_skip_weight(name, self.local_expert_ids) else ...)

    register_model_loader("curvine")(CurvineModelLoader)
