// Prints the promises of the package in the given folder, for .ci/api. See .ci/api_check/listing.py for the lines.

import { readFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'
// Version 7 lacks this API, so the package stays with 6.
import ts from 'typescript'

const root = process.argv[2] ?? '.'
/** @type {{ name: string, exports: Record<string, string | { default: string }> }} */
const manifest = JSON.parse(readFileSync(resolve(root, 'package.json'), 'utf8'))
const program = ts.createProgram(Object.values(manifest.exports).map(sourceOf), {
  strict: true,
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.NodeNext,
  types: [],
})
const checker = program.getTypeChecker()

for (const [path, file] of Object.entries(manifest.exports)) {
  const entry = manifest.name + path.slice(1)
  console.log(`${entry}: entry`)

  const source = program.getSourceFile(sourceOf(file))
  const module = source && checker.getSymbolAtLocation(source)
  if (module) listModule(entry, module)
}

/** @param {string | { default: string }} target */
function sourceOf(target) {
  const file = typeof target === 'string' ? target : target.default
  return resolve(root, 'lib', `${basename(file, '.js')}.ts`)
}

/**
 * @param {string} entry
 * @param {ts.Symbol} module
 */
function listModule(entry, module) {
  for (const exported of checker.getExportsOfModule(module)) {
    const { name } = exported
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
    if (symbol.flags & ts.SymbolFlags.Type) {
      console.log(`${entry} exports the type ${name}`)
      listType(name, checker.getDeclaredTypeOfSymbol(symbol))
    }
    if (symbol.flags & ts.SymbolFlags.Value && !exported.declarations?.some(ts.isTypeOnlyExportDeclaration)) {
      console.log(`${entry} exports the value ${name}`)
      listType(`${entry}.${name}`, checker.getTypeOfSymbol(symbol))
    }
  }
}

/**
 * Lists the members and the signatures of one of the package's types. A union can gain cases.
 * @param {string} name
 * @param {ts.Type} type
 */
function listType(name, type) {
  if (!isOwn(type.getSymbol())) {
    const cases = type.isUnion()
      ? casesOf(type)
      : [checker.typeToString(type, undefined, ts.TypeFormatFlags.InTypeAlias)]
    for (const text of cases) console.log(`${name} can be ${text}`)
    return
  }
  for (const base of type.getBaseTypes() ?? []) console.log(`${name} extends ${textOf(base)}`)
  for (const signature of type.getCallSignatures()) listSignature(name, signature)
  for (const signature of type.getConstructSignatures()) listSignature(`new ${name}`, signature)

  const members = type.getProperties().filter((member) => isOwn(member) && member.declarations?.every(isPublic))
  for (const member of members) listMember(`${name}.${checker.symbolToString(member)}`, member)

  // Users write the options. They only read all other objects, which can therefore gain members.
  if (name.endsWith('Options')) {
    const required = members.filter((member) => !(member.flags & ts.SymbolFlags.Optional))
    console.log(`${name} requires ${required.map((member) => member.name).join(', ')}`.trim())
  }
}

/**
 * @param {string} name
 * @param {ts.Symbol} member
 */
function listMember(name, member) {
  const type = checker.getTypeOfSymbol(member)
  const isAnonymous = isOwn(type.getSymbol()) && !type.aliasSymbol && !type.isClassOrInterface()
  if (isAnonymous || member.flags & ts.SymbolFlags.Optional) {
    listType(name, type)
  } else {
    console.log(`${name}: ${textOf(type)}`)
  }
}

/**
 * @param {string} name
 * @param {ts.Signature} signature
 */
function listSignature(name, signature) {
  // A default constructor has no declaration.
  const parameters = signature.getDeclaration()?.parameters ?? []
  const required = []
  for (const [index, parameter] of parameters.entries()) {
    const argument = `argument${index + 1}`
    for (const text of casesOf(checker.getTypeAtLocation(parameter))) console.log(`${name}(${argument}) takes ${text}`)
    if (!checker.isOptionalParameter(parameter)) required.push(argument)
  }
  console.log(`${name}() requires ${required.join(', ')}`.trim())
  console.log(`${name}(): ${textOf(signature.getReturnType())}`)
}

/** @param {ts.Symbol | undefined} symbol */
function isOwn(symbol) {
  return symbol?.declarations?.some((node) => !program.isSourceFileDefaultLibrary(node.getSourceFile())) ?? false
}

/** @param {ts.Declaration} node */
function isPublic(node) {
  const name = ts.getNameOfDeclaration(node)
  if (name && ts.isPrivateIdentifier(name)) return false
  if (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) return false
  return !ts.getJSDocTags(node).some((tag) => tag.tagName.text === 'internal')
}

/** @param {ts.Type} type */
function casesOf(type) {
  return (type.isUnion() ? type.types : [type]).map(textOf)
}

/** @param {ts.Type} type */
function textOf(type) {
  const flags = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope
  return checker.typeToString(type, undefined, flags)
}
