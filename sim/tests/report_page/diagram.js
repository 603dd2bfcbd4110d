// Uses the diagram of messages of a run with ten hosts, and says what went wrong.
addEventListener("load", () => {
  const check = (holds, what) => { if (!holds) throw new Error(what); };
  const sequence = document.getElementById("sequence");
  const shown = (group) => sequence.querySelectorAll(`[data-group^="${group}"]:not([hidden])`).length;

  const titles = [...sequence.querySelectorAll(".titles text")].map((title) => title.textContent);
  check(titles.indexOf("others") === 8, `eight hosts have a column: ${titles}`);
  check(sequence.scrollTop > 0, "it opens at its end");
  check(shown("/meshsub") > 0 && shown("built-in") === 0, "it shows only the application's messages");

  for (const box of document.querySelectorAll("#protocols input")) box.click();
  check(shown("/meshsub") === 0 && shown("built-in") > 0, "the checkboxes choose the protocols");

  document.querySelector(".item.phase").dispatchEvent(new MouseEvent("click", { bubbles: true }));
  check(sequence.scrollTop === 0, "a click in the timeline leads to its time");
  document.documentElement.dataset.seen = "done";
});
