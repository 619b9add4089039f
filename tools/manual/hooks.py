"""What MkDocs needs for a site that also works from a directory, without a server."""
import json
import re
import shutil
from pathlib import Path
from typing import Any

LUNR_LICENCE = Path("/usr/share/doc/libjs-lunr/copyright")


def on_config(config: Any) -> None:
    """Each page names the release that it describes."""
    project = (Path(__file__).resolve().parents[2] / "CMakeLists.txt").read_text("utf-8")
    config["site_name"] += " " + re.findall(r"project\(pintle VERSION (\d+\.\d+)", project)[0]


def on_page_markdown(markdown: str, page: Any, config: Any, **_: object) -> str:
    """The site has no source files, so a link to one becomes its path."""
    docs = Path(config["docs_dir"]).resolve()

    def unlink(link: re.Match[str]) -> str:
        target = (Path(page.file.abs_src_path).parent / link[2]).resolve()
        if target.is_relative_to(docs) or not target.exists():
            return link[0]
        return f"{link[1]} (`{target.relative_to(docs.parent)}` in the sources)"

    return re.sub(r"\[([^\]]+)\]\((\.\.[^)#]*)[^)]*\)", unlink, markdown)


def on_post_build(config: Any) -> None:
    """A browser reads no JSON from a file: URL, but it runs a script."""
    search = Path(config["site_dir"], "search")
    entries = json.loads((search / "search_index.json").read_bytes())["docs"]
    # A page's first heading names its product, which its title in the menu does not.
    titles = {entry["location"].partition("#")[0]: entry["title"]
              for entry in reversed(entries) if "#" in entry["location"]}
    sections = [entry | {"page": titles[entry["location"].partition("#")[0]]} for entry in entries
                if "#" in entry["location"]]
    (search / "sections.js").write_text(f"window.sections = {json.dumps(sections)};", "utf-8")
    for name in ("search_index.json", "main.js", "worker.js"):
        (search / name).unlink(missing_ok=True)
    if LUNR_LICENCE.exists():
        shutil.copyfile(LUNR_LICENCE, search / "lunr.copyright")
